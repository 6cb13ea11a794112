import type { Context } from "../../broker/context.ts";

const SMALL_READ = 64;
/** Reads stay small this long after a local publish, because more are likely to follow. */
const EXPECTED_MS = 500;

/**
 * Chooses how many records a bridge reads from storage at once. A large read can delay a local
 * client's PUBACK, especially on a machine with few CPU cores. Reads are therefore kept small while
 * local clients are publishing.
 */
export class ReadSize {
  #publishes = 0;
  #publishedAt = -Infinity;

  constructor(private readonly context: Pick<Context, "clock" | "counters">) {}

  /** Returns undefined to use the normal batch size. */
  next(): number | undefined {
    const { clock, counters: { publishesReceived } } = this.context;
    const published = publishesReceived - this.#publishes;
    this.#publishes = publishesReceived;
    if (published > 0) this.#publishedAt = clock.monotonic();
    // At this publish rate, small reads would never catch up.
    if (published > SMALL_READ / 2) return undefined;
    return clock.monotonic() - this.#publishedAt < EXPECTED_MS ? SMALL_READ : undefined;
  }
}
