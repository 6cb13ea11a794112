import { toMilliseconds } from "../../platform/clock.ts";
import { errorText } from "../../platform/log.ts";
import type { BridgeContext } from "../context.ts";
import type { Note } from "../notes.ts";

export const DAY_MS = 86_400_000;

/** The number of bytes that a budget lacked at the Unix time `ms`. */
export interface SpentBudget {
  readonly bytes: number;
  readonly ms: number;
}

/**
 * The number of bytes that tries of parked topics may still send. The budget refills steadily. It is
 * stored, so that a broker that restarts often does not send more.
 */
export class RetryBudget {
  #spent = 0;
  #spentAt: number;
  #note: Note<SpentBudget> | undefined;
  #changed = false;
  #failing = false;

  constructor(private readonly deps: BridgeContext) {
    this.#spentAt = deps.context.clock.monotonic();
  }

  /**
   * The size of the budget, and the amount by which it refills in a day. A full budget and its
   * refill can be spent on the same day, so each is half of `parked_retry_bytes`.
   */
  get #size(): number {
    return this.deps.settings.parkedRetryBytes / 2;
  }

  /**
   * Continues with the budget that `note` holds, and stores later changes there.
   * @throws StorageFailure
   */
  async load(note: Note<SpentBudget>): Promise<void> {
    this.#note = note;
    const stored = await note.read();
    const { clock } = this.deps.context;
    const nowMs = toMilliseconds(clock.wall());
    // A clock that starts in the past at each boot would never refill the budget.
    if (stored === undefined || nowMs < stored.ms) return;
    this.#spent = Math.min(this.#size, stored.bytes);
    this.#spentAt = clock.monotonic() - (nowMs - stored.ms);
  }

  /** Returns the time in ms until the budget allows a try of `bytes`. */
  waitMs(bytes: number): number {
    const missing = this.#refill() + this.#costOf(bytes) - this.#size;
    return Math.max(0, missing * DAY_MS / this.#size);
  }

  /** Takes the cost of a try of `bytes` from the budget, and returns that cost. */
  charge(bytes: number): number {
    const cost = this.#costOf(bytes);
    this.#spent = this.#refill() + cost;
    this.#changed = true;
    return cost;
  }

  refund(cost: number): void {
    if (cost === 0) return;
    this.#spent = Math.max(0, this.#refill() - cost);
    this.#changed = true;
  }

  /** Stores the budget if it has changed. A failure is logged, and the next call tries again. */
  async save(): Promise<void> {
    if (!this.#changed || this.#note === undefined) return;
    this.#changed = false;
    try {
      const ms = toMilliseconds(this.deps.context.clock.wall());
      await this.#note.write({ bytes: this.#refill(), ms });
      this.#failing = false;
    } catch (error) {
      if (!this.#failing) {
        this.deps.warn("a bridge cannot store what it knows of its peer", {
          error: errorText(error),
        });
      }
      this.#changed = this.#failing = true;
    }
  }

  /** Returns the cost of a try. A record that is larger than the budget takes the whole budget. */
  #costOf(bytes: number): number {
    return Math.min(bytes, this.#size);
  }

  /** Adds the refill since the last call, and returns the number of bytes that the budget lacks. */
  #refill(): number {
    const now = this.deps.context.clock.monotonic();
    this.#spent = Math.max(0, this.#spent - (now - this.#spentAt) * this.#size / DAY_MS);
    this.#spentAt = now;
    return this.#spent;
  }
}
