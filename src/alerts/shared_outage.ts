import type { WatchedDevice } from "./device.ts";
import { deviceText } from "./messages.ts";

/** So many devices can die together and still get a message each. */
const MOST_ALONE = 3;

/** The Wills of one outage are spread over a Keep Alive, which is usually a minute. */
const TOGETHER_MS = 120_000;

/**
 * Finds the devices of a rule whose Wills came together, as when the broker's network fails. Their
 * alerts wait for `alerts.outage_grace`, also when most of them are back, so that the last ones to
 * reconnect cause no messages.
 */
export class SharedOutage {
  /** True if a device has joined since the last `describe`. */
  hasGrown = false;
  readonly #members = new Set<WatchedDevice>();
  /** The running time of a Will of the latest outage. It spares a search for each further one. */
  #foundAt = -Infinity;

  constructor(private readonly devices: ReadonlyMap<string, WatchedDevice>) {}

  get hasActive(): boolean {
    return this.#members.values().some(({ active }) => active);
  }

  /** Call it when a device's alert becomes active. */
  consider(device: WatchedDevice): void {
    if (!device.isDead || device.inOutage) return;
    const isNear = (at: number) => Math.abs(at - device.changedAt) <= TOGETHER_MS;
    if (isNear(this.#foundAt)) return this.#join(device);
    const together = this.devices.values()
      .filter(({ isDead, holds, changedAt }) => isDead && holds && isNear(changedAt)).toArray();
    if (together.length <= MOST_ALONE) return;
    this.#foundAt = device.changedAt;
    for (const each of together) this.#join(each);
  }

  #join(device: WatchedDevice): void {
    if (device.inOutage || device.announced !== undefined) return;
    device.inOutage = this.hasGrown = true;
    this.#members.add(device);
  }

  restore(device: WatchedDevice): void {
    if (device.inOutage && device.announced === undefined) this.#members.add(device);
    else device.inOutage = undefined;
  }

  leave(device: WatchedDevice): void {
    if (this.#members.delete(device)) device.inOutage = undefined;
  }

  describe(): { readonly count: number; readonly names: string } {
    this.hasGrown = false;
    const count = this.#members.size;
    const first = this.#members.values().take(MOST_ALONE).map(deviceText).toArray().join(", ");
    return { count, names: count > MOST_ALONE ? `${first} and ${count - MOST_ALONE} more` : first };
  }
}
