import type { Context } from "../../broker/context.ts";

const SMALL_READ = 64;
/**
 * The time in ms after a publish during which local clients count as active. The bridge reads its
 * backlog in small batches during that time.
 */
const EXPECTED_MS = 500;

/**
 * Chooses how many stored records a bridge reads at once when it has a backlog. Reads are small
 * while local clients publish. On a small gateway a backlog keeps all CPU cores busy, so a client's
 * PUBACK may have to wait for a whole read.
 */
export class ReadSize {
  #publishes = 0;
  #publishedAt = -Infinity;

  constructor(private readonly context: Pick<Context, "clock" | "counters">) {}

  /** Returns the number of records for the next read, or undefined for a read of full size. */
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
