import type { Clock } from "../../platform/time/clock.ts";
import type { WindowEntry } from "./window.ts";

/**
 * A late acknowledgement adds `LATE_POINTS`, and one in time takes a point away. So a single hiccup
 * makes no session slow, two in a row do, and three answers in time make it quick again.
 */
const LATE_POINTS = 2;
const SLOW_FROM_POINTS = 3;
const MOST_POINTS = 5;

/**
 * Measures how soon one connection acknowledges its QoS 1 deliveries, whether their messages are
 * stored or not. Like TCP, it times one delivery at a time.
 */
export class AckDelay {
  /** The last measured delay. */
  ms = 0;
  #points = 0;
  #timed: WindowEntry | undefined;
  #sentAt = 0;

  constructor(private readonly clock: Clock, readonly deadlineMs: number) {}

  sent(entry: WindowEntry): void {
    if (entry.qos !== 1 || this.#timed?.inFlight) return;
    this.#timed = entry;
    this.#sentAt = this.clock.monotonic();
  }

  acknowledged(entry: WindowEntry): void {
    if (entry !== this.#timed) return;
    this.#timed = undefined;
    this.ms = this.clock.monotonic() - this.#sentAt;
    this.#points = this.ms >= this.deadlineMs
      ? Math.min(this.#points + LATE_POINTS, MOST_POINTS)
      : Math.max(this.#points - 1, 0);
  }

  /** True if the client keeps missing the deadline, or has an acknowledgement overdue. */
  isSlow(now: number): boolean {
    const isOverdue = this.#timed?.inFlight === true && now - this.#sentAt >= this.deadlineMs;
    return isOverdue || this.#points >= SLOW_FROM_POINTS;
  }
}
