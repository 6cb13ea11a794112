import type { Clock } from "../../../platform/time/clock.ts";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import type { PublishEntry } from "../../contract.ts";
import { isPromised } from "./flush_waits.ts";

/** A longer `flush_interval` does not delay the answers further. */
const LONGEST_WAIT_MS = 150;

/** A site is busy from five promised publishes a second. Fewer would wait and share nothing. */
const BUSY = { publishes: 10, withinMs: 2_000 };

/**
 * Lets the publishes of a busy site share a commit and a flush, because each of those writes several
 * pages however little it holds. Patient publishes wait until an interval has passed since the last
 * commit that needed a flush. Any other publish ends the wait, and takes them along.
 */
export class SharedCommits {
  readonly #waitMs: number;
  #timer: Timer | undefined;
  /** True if a queued publish may wait no longer. */
  #isDue = false;
  #hasPromise = false;
  #promisedAt = -Infinity;
  /** A ring of the times at which the last promised publishes came. */
  readonly #arrivals = new Float64Array(BUSY.publishes).fill(-Infinity);
  #oldest = 0;

  constructor(
    flushIntervalMs: number,
    private readonly clock: Clock,
    private readonly timers: Timers,
    private readonly ended: () => void,
  ) {
    this.#waitMs = Math.min(flushIntervalMs, LONGEST_WAIT_MS);
  }

  get waits(): boolean {
    return this.#timer !== undefined;
  }

  add(entry: PublishEntry): void {
    if (!entry.patient) this.end();
    if (!isPromised(entry)) return;
    this.#hasPromise = true;
    const now = this.clock.monotonic();
    const isBusy = now - this.#arrivals[this.#oldest] <= BUSY.withinMs;
    this.#arrivals[this.#oldest] = now;
    this.#oldest = (this.#oldest + 1) % BUSY.publishes;
    if (this.#isDue || this.waits) return;
    const leftMs = this.#promisedAt + this.#waitMs - now;
    if (isBusy && leftMs > 0) this.#timer = this.timers.after(leftMs, () => this.end());
    else this.#isDue = true;
  }

  /** Call it only while publishes are queued. */
  end(): void {
    this.#isDue = true;
    if (!this.waits) return;
    this.stop();
    this.ended();
  }

  /** Call it when a transaction has taken its publishes. Those that it has left wait no longer. */
  next(areLeft: boolean): void {
    this.stop();
    this.#isDue = areLeft;
    if (this.#hasPromise) this.#promisedAt = this.clock.monotonic();
    this.#hasPromise &&= areLeft;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
