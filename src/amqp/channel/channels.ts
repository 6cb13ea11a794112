import { AmqpChannel } from "./channel.ts";
import type { ChannelLink } from "./link.ts";
import { Reply } from "../reply.ts";
import { WireFault } from "../wire/fault.ts";

/** The open channels of one connection, by number. */
export class AmqpChannels {
  readonly #open = new Map<number, AmqpChannel>();
  /** The highest number; known after tuning. */
  most = 0;

  constructor(private readonly link: ChannelLink) {}

  get size(): number {
    return this.#open.size;
  }

  /** @throws WireFault 504 when it is open already, 530 above `channel_max` */
  open(number: number): void {
    // A client that opens it again after two closes crossed will send no close-ok any more.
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
    const channel = new AmqpChannel(number, this.link);
    this.#open.set(number, channel);
    this.link.host.counters.channels++;
    channel.write("channel.open-ok", {});
  }

  /** @throws WireFault 504 when no such channel is open */
  get(number: number, what: string): AmqpChannel {
    const channel = this.#open.get(number);
    if (channel === undefined) {
      throw new WireFault(Reply.ChannelError, `${what} on channel ${number}, which is not open`);
    }
    return channel;
  }

  /** The number of a channel is free again. */
  closed(number: number): void {
    if (this.#open.delete(number)) this.link.host.counters.channels--;
  }

  /** Resolves when everything that was read whole on any channel is done. */
  async finished(): Promise<void> {
    await Promise.all([...this.#open.values()].map((channel) => channel.finished()));
  }

  flushConfirms(): void {
    for (const channel of this.#open.values()) channel.flushConfirms();
  }

  /** Consumers may have capacity again. */
  wake(): void {
    for (const channel of this.#open.values()) channel.deliveries.wakeAll();
  }

  /** The connection ends: what is out on any channel goes back, and its exclusive queues go. */
  end(): void {
    for (const channel of this.#open.values()) channel.end();
    this.link.host.removeQueuesOf(this.link);
  }

  /** The connection is gone, its channels with it. */
  clear(): void {
    this.link.host.counters.channels -= this.#open.size;
    this.#open.clear();
  }
}
