import type { Context } from "../../broker/context.ts";

const SMALL_READ = 64;
/**
 * A bridge keeps its storage reads small for this many ms after a local client publishes. More
 * publishes are likely to follow, and a large read would delay them.
 */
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

  /**
   * Returns how many records the bridge should load in its next storage read, or undefined to use
   * the normal batch size.
   */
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
