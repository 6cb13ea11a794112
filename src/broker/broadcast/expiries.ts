import type { Clock } from "../../platform/time/clock.ts";
import type { BorrowedMessage, Offset } from "../../storage/record.ts";
import { AT_ONCE_MS, expiresAt } from "../session/delivery.ts";

/**
 * Knows when the queued messages of the broadcast log expire, so that a queue can drop them without
 * reading them. Times are monotonic.
 */
export class LogExpiries {
  readonly #times = new Map<Offset, number>();

  constructor(private readonly clock: Clock) {}

  get isEmpty(): boolean {
    return this.#times.size === 0;
  }

  add(offset: Offset, message: BorrowedMessage): void {
    const time = expiresAt(message, this.clock);
    if (time < Infinity) this.#times.set(offset, time);
  }

  forget(offset: Offset): void {
    if (!this.isEmpty) this.#times.delete(offset);
  }

  /**
   * Returns Infinity for a message that does not expire.
   * @param atOnce the messages that are only for now, and that the recipient could take when they arrived
   */
  of(offset: Offset, atOnce?: ReadonlySet<Offset>): number {
    const time = this.isEmpty ? undefined : this.#times.get(offset);
    return time === undefined ? Infinity : atOnce?.has(offset) ? time + AT_ONCE_MS : time;
  }

  isOver(offset: Offset): boolean {
    return !this.isEmpty && this.of(offset) <= this.clock.monotonic();
  }
}
