import type { Timer } from "../../platform/time/timers.ts";
import { failureOfWrite, isUnavailable, type Provider } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import { SMALL_PUBLISH_BYTES } from "../diagnostics/waiting_clients.ts";

const PROBE_EVERY_MS = 1_000;
/** Storage that comes and goes more quickly must not make its publishers reconnect each time. */
const STEADY_MS = 5_000;

/**
 * A small write can succeed on a full disk, so the first one that counts is as large as the failed
 * publishes, within these bounds. The later ones are small, to spare the card.
 */
const FIRST_PROBE_BYTES = { least: SMALL_PUBLISH_BYTES, most: 1024 * 1024 };

/** Finds the end of one provider's outage by test writes, because nobody else may be writing. */
export class WriteProbes {
  readonly #waiting = new Set<() => void>();
  readonly #earlyEnds = new Map<() => void, () => boolean>();
  #largestBytes = 0;
  #worksSince: number | undefined;
  #timer: Timer | undefined;
  #isProbing = false;

  constructor(private readonly context: Context, private readonly provider: Provider) {}

  /** Calls `recovered` once, when writes have worked for `STEADY_MS` after this failed one. */
  wait(recovered: () => void, failedBytes: number): void {
    if (this.#waiting.size === 0) this.#largestBytes = FIRST_PROBE_BYTES.least;
    this.#largestBytes = Math.max(this.#largestBytes, failedBytes);
    this.#worksSince = undefined;
    this.#waiting.add(recovered);
    this.#schedule();
  }

  /** Calls `recovered`, if it is waiting, as soon as `isDue` returns true. That is asked every second. */
  endEarly(recovered: () => void, isDue: () => boolean): void {
    if (this.#waiting.has(recovered)) this.#earlyEnds.set(recovered, isDue);
  }

  cancel(recovered: () => void): void {
    this.#earlyEnds.delete(recovered);
    this.#waiting.delete(recovered);
    if (this.#waiting.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #schedule(): void {
    this.#timer ??= this.context.timers.after(PROBE_EVERY_MS, () => {
      this.#timer = undefined;
      this.#schedule();
      if (!this.#isProbing) void this.#probe();
      for (const [recovered, isDue] of [...this.#earlyEnds]) {
        if (!isDue()) continue;
        this.cancel(recovered);
        recovered();
      }
    });
  }

  async #probe(): Promise<void> {
    const { provider } = this;
    const since = this.#worksSince;
    const bytes = since === undefined ? Math.min(this.#largestBytes, FIRST_PROBE_BYTES.most) : 1;
    this.#isProbing = true;
    const failure = provider.probe && await failureOfWrite(provider.probe(bytes));
    this.#isProbing = false;
    // Any other failure, such as `max_bytes`, is one that a resent publish gets a code for.
    if (isUnavailable(failure) || provider.unconfirmed || since !== this.#worksSince) {
      this.#worksSince = undefined;
      return;
    }
    const now = this.context.clock.monotonic();
    if (now - (this.#worksSince ??= now) < STEADY_MS) return;
    for (const recovered of [...this.#waiting]) {
      this.cancel(recovered);
      recovered();
    }
  }
}
