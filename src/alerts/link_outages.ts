import type { WatchedDevice } from "./device.ts";

/**
 * Gives the alert of a bridge that has lost its link the period `alerts.outage_grace`. A bridge has
 * one alert for all its problems, so the time of the others is counted apart. A short one after a
 * reconnect then fires nothing, and a link that keeps breaking does not hide a lasting one.
 */
export class LinkOutages {
  readonly #others = new WeakMap<WatchedDevice, { lastedMs: number; seenAt?: number }>();

  constructor(private readonly usualMs: number) {}

  /**
   * Takes a problem before the watch does. Returns true once, when other problems have lasted the
   * usual period since an outage began.
   */
  take(device: WatchedDevice, isOutage: boolean, graceMs: number, now: number): boolean {
    if (!device.holds || graceMs <= this.usualMs) this.#forget(device);
    if (graceMs <= this.usualMs) return false;
    if (isOutage && !device.active && !this.#others.has(device)) {
      this.#others.set(device, { lastedMs: 0 });
    }
    const others = this.#others.get(device);
    if (others === undefined) return false;
    device.forMs = graceMs;
    others.lastedMs += now - (others.seenAt ?? now);
    others.seenAt = isOutage ? undefined : now;
    if (isOutage || others.lastedMs < this.usualMs) return false;
    this.#forget(device);
    return true;
  }

  #forget(device: WatchedDevice): void {
    this.#others.delete(device);
    device.forMs = undefined;
  }
}
