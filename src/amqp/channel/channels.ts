import { AmqpChannel } from "./channel.ts";
import type { ChannelLink } from "./link.ts";
import { Reply } from "../reply.ts";
import { WireFault } from "../wire/fault.ts";
import { admitsAmqpReceiver, NO_AMQP_MEMORY } from "../memory_use.ts";
import type { WorkerExit } from "../../broker/channels/queue/suspicion.ts";
import { blameJobs } from "../queues/job_queue.ts";

export class AmqpChannels {
  readonly #open = new Map<number, AmqpChannel>();
  /** The highest allowed channel number, which is set after tuning. */
  most = 0;

  constructor(private readonly link: ChannelLink) {}

  get size(): number {
    return this.#open.size;
  }

  all(): AmqpChannel[] {
    return [...this.#open.values()];
  }

  get onlyPublish(): boolean {
    return this.#open.values().every((channel) => channel.onlyPublishes);
  }

  open(number: number): void {
    // If both sides closed the channel at once and the client reopens it, no close-ok will come.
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

  get(number: number, what: string): AmqpChannel {
    const channel = this.#open.get(number);
    if (channel === undefined) {
      throw new WireFault(Reply.ChannelError, `${what} on channel ${number}, which is not open`);
    }
    return channel;
  }

  closed(number: number): void {
    if (this.#open.delete(number)) this.link.host.counters.channels--;
  }

  async finished(): Promise<void> {
    await Promise.all([...this.#open.values()].map((channel) => channel.finished()));
  }

  /** Rejects with a StorageFailure. */
  async flushed(): Promise<void> {
    await Promise.all([...this.#open.values()].map(({ unflushed }) => unflushed.flushed()));
  }

  flushConfirms(): void {
    for (const channel of this.#open.values()) channel.flushConfirms();
  }

  wake(): void {
    this.link.roundRobin.wake(
      this.#open.values().flatMap(({ deliveries }) => deliveries.consumers),
    );
  }

  /** Requeues all unacknowledged messages and deletes the connection's exclusive queues. */
  end(): void {
    for (const channel of this.#open.values()) channel.end();
    this.link.host.removeQueuesOf(this.link);
  }

  /** The connection was lost without a close handshake. */
  lost(exit: WorkerExit): void {
    blameJobs(this.#open.values().flatMap(({ deliveries }) => deliveries.unsettled()), exit);
    this.end();
  }

  /** Resolves when the requests that the channels had received are carried out. */
  clear(): Promise<unknown> {
    const ended = Promise.all(this.#open.values().map((channel) => channel.ended()));
    this.link.host.counters.channels -= this.#open.size;
    this.#open.clear();
    return ended;
  }
}
