import type { Clock } from "../../platform/clock.ts";
import type { Provider } from "../../storage/contract.ts";

/** How long in ms a measurement of the provider's size is used. */
const MEASURED_FOR_MS = 250;

/**
 * Decides whether a storage provider has room for optional data, such as the default outage buffer
 * of a bridge. Optional data must not fill a provider up to its `max_bytes`, because the provider
 * would then refuse publishes.
 */
export class SpareRoom {
  #bytes = 0;
  #measuredAt = -Infinity;

  constructor(
    readonly provider: Provider,
    private readonly maxBytes: number | undefined,
    private readonly clock: Clock,
  ) {}

  /**
   * Returns true if the provider stays at most half full with `bytes` more, and counts them.
   * @param urgent true to allow the provider to become three quarters full
   */
  take(bytes: number, urgent = false): boolean {
    if (this.maxBytes === undefined) return true;
    if (this.#used() + bytes > this.maxBytes * (urgent ? 3 / 4 : 1 / 2)) return false;
    this.#bytes += bytes;
    return true;
  }

  /** The number of bytes that recorded deletions may take when the provider is over half full. */
  get reserve(): number {
    return (this.maxBytes ?? Infinity) / 16;
  }

  /** The number of bytes by which the provider is more than three quarters full, or 0. */
  get excess(): number {
    return this.maxBytes === undefined ? 0 : Math.max(0, this.#used() - this.maxBytes * 3 / 4);
  }

  #used(): number {
    const now = this.clock.monotonic();
    if (now - this.#measuredAt < MEASURED_FOR_MS) return this.#bytes;
    this.#measuredAt = now;
    const { bytes, freeBytes = 0, waitingBytes } = this.provider.statistics();
    return this.#bytes = bytes - freeBytes + waitingBytes;
  }
}
