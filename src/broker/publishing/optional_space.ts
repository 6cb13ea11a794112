import type { Clock } from "../../platform/time/clock.ts";
import { type Provider, usedBytes } from "../../storage/contract.ts";

const MEASURED_FOR_MS = 250;

/** Data without a period yields below this part of `max_bytes`, so it keeps no optional data out. */
const MOST_SHARE = 7 / 8;

/**
 * Decides whether storage has room for optional data, such as the records of deleted values
 * and the list of gateways. Optional data must not fill storage up to `max_bytes`, because
 * publishes would then be refused.
 */
export class OptionalSpace {
  #bytes = 0;
  #measuredAt = -Infinity;

  constructor(
    readonly provider: Provider,
    private readonly maxBytes: number | undefined,
    private readonly clock: Clock,
    /** What absent subscribers and peers would give up if storage were full, which is not counted. */
    private readonly spareBytes = () => 0,
  ) {}

  /**
   * Reserves `bytes` of storage for optional data. Returns false and reserves nothing if storage
   * would become nearly full.
   */
  take(bytes: number): boolean {
    if (this.maxBytes === undefined) return true;
    if (this.#used() + bytes > this.maxBytes * MOST_SHARE) return false;
    this.#bytes += bytes;
    return true;
  }

  /**
   * The bytes that may always be used for records of deleted retained or `latest` values. Bridges
   * need these records to pass deletions on.
   */
  get reserve(): number {
    return (this.maxBytes ?? Infinity) / 16;
  }

  get excess(): number {
    return this.maxBytes === undefined ? 0 : Math.max(0, this.#used() - this.maxBytes * MOST_SHARE);
  }

  #used(): number {
    const now = this.clock.monotonic();
    if (now - this.#measuredAt < MEASURED_FOR_MS) return this.#bytes;
    this.#measuredAt = now;
    const statistics = this.provider.statistics();
    return this.#bytes = usedBytes(statistics) + statistics.waitingBytes - this.spareBytes();
  }
}
