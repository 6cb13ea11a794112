import { NANOSECONDS_PER_MS } from "../../../platform/time/clock.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import type { Offset } from "../../../storage/record.ts";
import type { StoredBeginning } from "../../../storage/sessions/filter_progress.ts";
import type { Context } from "../../context.ts";
import type { Session } from "../../session/session.ts";

/** For this long after a session has begun to read, its further filters begin at the same place. */
export const BEGINNING_MS = 30_000;

/**
 * A SUBACK reaches its client only after the records that were sent before it, and a client may await it
 * before its next SUBSCRIBE. The acknowledgement of such a record this long afterwards shows that the
 * replay itself is using up the time. At least `AFTER_DELAY_MS` are then left.
 */
const SUBACK_DELAY_MS = 1_000;
const AFTER_DELAY_MS = 5_000;

/** While the reader's time stands still, its end is checked no more often than this. */
const CHECK_MS = 100;

/** The offset of a beginning whose filters each get only the records that follow their SUBSCRIBE. */
export const AT_THE_END: Offset = Infinity;

/** A session that unsubscribes from everything begins again, perhaps before its first time is over. */
const MOST_BEGINNINGS = 4;

interface TimedBeginning {
  offset: Offset;
  /** Set once the time has been given again. */
  endsAt?: number | undefined;
  /** Undefined while it waits for the next connection. */
  timer?: Timer | undefined;
}

/**
 * Remembers for a limited time where a session began to read a channel. If the connection ends within
 * that time, the next one gets the whole time again, once.
 */
export class Beginnings {
  #all: TimedBeginning[] = [];
  /** When the last SUBACK was sent, and the `order` of the open delivery before it. */
  #suback: { readonly at: number; readonly after: number } | undefined;
  #keptUntil = 0;

  constructor(
    private readonly reader: { readonly context: Context; readonly session: Session },
    private readonly changed: () => void,
    stored: readonly StoredBeginning[] = [],
  ) {
    for (const { offset, endsAt } of stored) {
      const beginning: TimedBeginning = { offset, endsAt };
      if (endsAt !== undefined) {
        const leftMs = endsAt - this.#wallMs();
        // More than the whole time is left only if the clock was set back.
        if (leftMs <= 0 || leftMs > BEGINNING_MS) continue;
        this.#endAfter(beginning, leftMs);
      }
      this.#all.push(beginning);
    }
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  /** The lowest offset of all, which is `AT_THE_END` if there is none. */
  get offset(): Offset {
    let lowest = AT_THE_END;
    for (const { offset } of this.#all) lowest = Math.min(lowest, offset);
    return lowest;
  }

  /** Its time runs from the next call of `connected`, or from now if the client is connected. */
  add(offset: Offset, isConnected: boolean): void {
    if (this.#all.length >= MOST_BEGINNINGS || this.#all.at(-1)?.offset === offset) {
      this.#all.pop()!.timer?.cancel();
    }
    const beginning = { offset };
    this.#all = this.#all.concat(beginning);
    if (isConnected) this.#endAfter(beginning, BEGINNING_MS);
  }

  moveTo(offset: Offset): void {
    for (const beginning of this.#all) beginning.offset = offset;
  }

  /** @param after the `order` of the newest open delivery, if any */
  sentSuback(after: number | undefined): void {
    this.#suback = after === undefined ? undefined : { at: this.#now(), after };
  }

  acknowledged(order: number): void {
    if (this.#suback === undefined || order > this.#suback.after) return;
    const now = this.#now();
    if (now - this.#suback.at > SUBACK_DELAY_MS) this.#keptUntil = now + AFTER_DELAY_MS;
  }

  disconnected(): void {
    this.#suback = undefined;
    this.#keptUntil = 0;
    for (const beginning of this.#all) {
      if (beginning.endsAt !== undefined) continue;
      beginning.timer?.cancel();
      beginning.timer = undefined;
    }
  }

  connected(): void {
    for (const beginning of this.#all) {
      if (beginning.timer !== undefined) continue;
      beginning.endsAt = this.#wallMs() + BEGINNING_MS;
      this.#endAfter(beginning, BEGINNING_MS);
      this.changed();
    }
  }

  /** The reader's time stands still while its SUBSCRIBE could be waiting for the broker. */
  #now(): number {
    const { context, session } = this.reader;
    return context.clock.monotonic() - (session.link?.pausedMs ?? 0);
  }

  #endAfter(beginning: TimedBeginning, delayMs: number): void {
    const end = this.#now() + delayMs;
    beginning.timer = this.reader.context.timers.after(Math.max(delayMs, CHECK_MS), () => {
      const now = this.#now();
      // If the whole broker has stood still, a SUBSCRIBE may be unread.
      if (now - end > SUBACK_DELAY_MS) this.#keptUntil = now + AFTER_DELAY_MS;
      const leftMs = Math.floor(Math.max(end, this.#keptUntil) - now);
      if (leftMs > 0) return this.#endAfter(beginning, leftMs);
      this.#all = this.#all.filter((each) => each !== beginning);
      this.changed();
    });
  }

  #wallMs(): number {
    return Number(this.reader.context.clock.wall() / NANOSECONDS_PER_MS);
  }

  toStore(): StoredBeginning[] {
    return this.#all.filter(({ offset }) => offset !== AT_THE_END)
      .map(({ offset, endsAt }) => endsAt === undefined ? { offset } : { offset, endsAt });
  }

  close(): void {
    for (const { timer } of this.#all) timer?.cancel();
    this.#all = [];
  }
}
