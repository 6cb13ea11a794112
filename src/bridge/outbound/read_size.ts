import type { Context } from "../../broker/context.ts";

const SMALL_READ = 64;
/** How long after a publish the next one is expected. */
const EXPECTED_MS = 500;

/**
 * A backlog is read in small steps while local clients publish. It keeps every core of a gateway busy, so a
 * PUBACK may have to wait for a whole read.
 */
export class ReadSize {
  #publishes = 0;
  #publishedAt = -Infinity;

  constructor(private readonly context: Pick<Context, "clock" | "counters">) {}

  /** Records of the next read; undefined for a full one. */
  next(): number | undefined {
    const { clock, counters: { publishesReceived } } = this.context;
    const published = publishesReceived - this.#publishes;
    this.#publishes = publishesReceived;
    if (published > 0) this.#publishedAt = clock.monotonic();
    // Small reads would not catch up with so many.
    if (published > SMALL_READ / 2) return undefined;
    return clock.monotonic() - this.#publishedAt < EXPECTED_MS ? SMALL_READ : undefined;
  }
}
