import type { Clock } from "../../platform/clock.ts";
import type { Provider } from "../../storage/contract.ts";

/** How long the measured size of a storage provider is cached, in ms. */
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
   * Reserves `bytes` of storage for optional data. Returns false and reserves nothing if storage
   * would become more than half full.
   * @param urgent true to raise that limit to three quarters
   */
  take(bytes: number, urgent = false): boolean {
    if (this.maxBytes === undefined) return true;
    if (this.#used() + bytes > this.maxBytes * (urgent ? 3 / 4 : 1 / 2)) return false;
    this.#bytes += bytes;
    return true;
  }

  /**
   * The space in bytes that is always allowed for remembering deleted topics for bridges, even when
   * storage is more than half full. It is a sixteenth of `max_bytes`.
   */
  get reserve(): number {
    return (this.maxBytes ?? Infinity) / 16;
  }

  /**
   * The number of stored bytes above three quarters of the storage limit `max_bytes`, or 0 if usage
   * is below that level.
   */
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
