import { ExpiringFifo } from "../../platform/collections/expiring_fifo.ts";
import type { Message } from "../../storage/record.ts";
import type { SubscriberLossCause } from "../drops/tally.ts";
import { type Borrower, type BurstReader, Loan } from "../room/loan.ts";
import type { Context } from "../context.ts";
import { expiresAt } from "../session/delivery.ts";
import { ENTRY_BYTES } from "../session/window.ts";
import type { Outgoing } from "../session/outgoing.ts";

/** The memory of an `Outgoing` in a queue, without its message. */
const OUTGOING_BYTES = 150;

/** A group's in-memory queue, for the messages that need no storage, such as those at QoS 0. */
export class LiveBacklog implements Borrower {
  readonly #waiting = new ExpiringFifo<Outgoing>();
  #bytes = 0;
  readonly #loan: Loan;

  constructor(
    private readonly group: BurstReader & {
      overflowed(cause: SubscriberLossCause): void;
      dropped(message: Message, cause: SubscriberLossCause): void;
      lastChance(oldest: Outgoing): boolean;
    },
    private readonly context: Context,
  ) {
    this.#loan = new Loan(context.bursts, this, group, ENTRY_BYTES);
  }

  get length(): number {
    return this.#waiting.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get excess(): number {
    return this.#bytes - this.context.limits.sessionQueueBytes - this.#loan.borrowed;
  }

  get first(): Outgoing | undefined {
    return this.#waiting.peek();
  }

  upcoming(): Iterable<Message> {
    return this.#waiting.values().map(({ message }) => message);
  }

  add(offered: Outgoing): void {
    this.#dropExpired();
    this.#waiting.push(offered, this.#expiresAt(offered));
    this.#charge(offered);
  }

  giveBack(returned: readonly Outgoing[]): void {
    this.#waiting.unshift(returned, (offered) => this.#expiresAt(offered));
    for (const offered of returned) this.#charge(offered);
  }

  #expiresAt({ message, atOnce }: Outgoing): number {
    return expiresAt(message, this.context.clock, atOnce);
  }

  #charge({ message, bytes }: Outgoing): void {
    this.#bytes += bytes + ENTRY_BYTES;
    if (this.excess > 0) this.#loan.added(message, bytes);
  }

  shift(): void {
    this.#left(this.#waiting.shift()!);
  }

  #left({ bytes }: Outgoing): void {
    this.#bytes -= bytes + ENTRY_BYTES;
    this.#loan.taken();
  }

  /** Returns false if no message has expired. */
  #dropExpired(): boolean {
    if (!this.#waiting.mayExpire) return false;
    const { length } = this;
    const now = this.context.clock.monotonic();
    for (let expired; (expired = this.#waiting.takeExpired(now)) !== undefined;) {
      this.#left(expired);
    }
    return this.length < length;
  }

  measure(): number {
    return OUTGOING_BYTES * this.length + this.#loan.memoryBytes;
  }

  get oldestIsExpendable(): boolean {
    return this.first?.message.qos === 0;
  }

  dropOldest(cause: SubscriberLossCause): void {
    if (this.#dropExpired()) return;
    const oldest = this.first!;
    const placed = this.group.lastChance(oldest);
    this.shift();
    if (placed) return;
    this.group.dropped(oldest.message, cause);
    this.group.overflowed(cause);
  }
}
