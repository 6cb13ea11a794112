import { AmqpChannel } from "./channel.ts";
import type { ChannelLink } from "./link.ts";
import { Reply } from "../reply.ts";
import { WireFault } from "../wire/fault.ts";
import { admitsAmqpReceiver, NO_AMQP_MEMORY } from "../memory_use.ts";
import { blameOldestJob } from "../queues/job_queue.ts";

/** The open channels of one connection, by number. */
export class AmqpChannels {
  readonly #open = new Map<number, AmqpChannel>();
  /** The highest allowed channel number. It is set after connection tuning. */
  most = 0;

  constructor(private readonly link: ChannelLink) {}

  get size(): number {
    return this.#open.size;
  }

  all(): AmqpChannel[] {
    return [...this.#open.values()];
  }

  /** True if no channel uses publisher confirms and none has unacknowledged deliveries. */
  get onlyPublish(): boolean {
    return this.#open.values().every((channel) => channel.onlyPublishes);
  }

  /**
   * Opens a channel.
   * @throws WireFault 504 if the channel is already open, 530 if its number is above
   *   `channel_max`, or 506 if there is no memory for it
   */
  open(number: number): void {
    // If both sides closed the channel at once and the client reopens it, the client's close-ok
    // will not come.
    if (this.#open.get(number)?.answered) this.closed(number);
    if (this.#open.has(number)) {
      throw new WireFault(Reply.ChannelError, `channel ${number} is open already`);
    }
    if (number > this.most) {
      throw new WireFault(
        Reply.NotAllowed,
        `channel ${number} is above the channel_max of ${this.most}`,
      );
    }
    if (!admitsAmqpReceiver("channel", this.link.name)) {
      throw new WireFault(NO_AMQP_MEMORY.code, NO_AMQP_MEMORY.detail);
    }
    const channel = new AmqpChannel(number, this.link);
    this.#open.set(number, channel);
    this.link.host.counters.channels++;
    channel.write("channel.open-ok", {});
  }

  /**
   * Returns an open channel.
   * @throws WireFault 504 if no channel with this number is open
   */
  get(number: number, what: string): AmqpChannel {
    const channel = this.#open.get(number);
    if (channel === undefined) {
      throw new WireFault(Reply.ChannelError, `${what} on channel ${number}, which is not open`);
    }
    return channel;
  }

  /** Forgets a closed channel, so that its number can be used again. */
  closed(number: number): void {
    if (this.#open.delete(number)) this.link.host.counters.channels--;
  }

  /**
   * Resolves when every channel has finished processing the publishes and methods that it has fully
   * received.
   */
  async finished(): Promise<void> {
    await Promise.all([...this.#open.values()].map((channel) => channel.finished()));
  }

  flushConfirms(): void {
    for (const channel of this.#open.values()) channel.flushConfirms();
  }

  /** Resumes delivery on all channels, because their consumers may have capacity again. */
  wake(): void {
    this.link.turns.wake(this.#open.values().flatMap(({ deliveries }) => deliveries.consumers));
  }

  /**
   * Requeues the unacknowledged messages of all channels and deletes the connection's exclusive
   * queues. Called when the connection closes.
   */
  end(): void {
    for (const channel of this.#open.values()) channel.end();
    this.link.host.removeQueuesOf(this.link);
  }

  /** Ends all open channels. Called when the connection is lost without a close handshake. */
  lost(): void {
    blameOldestJob([...this.#open.values()].flatMap(({ deliveries }) => deliveries.unsettled()));
    this.end();
  }

  /** Forgets all channels after the connection has closed. */
  clear(): void {
    this.link.host.counters.channels -= this.#open.size;
    this.#open.clear();
  }
}
