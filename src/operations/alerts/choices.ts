/** Finds the devices that the form of a rule offers to tick. */
import type { WatchedDevice } from "../../alerts/device.ts";
import { MOST_LISTED_DEVICES } from "../../config/table/alerts.ts";
import type { DeviceChoice } from "./answers.ts";

/** A radio also hears hundreds of passing cars, but each only a few times, so those come last. */
export function deviceChoices(
  devices: readonly WatchedDevice[],
  countOf: (device: WatchedDevice) => number,
): DeviceChoice[] {
  const newestFirst = devices.toSorted((a, b) => b.receivedAt! - a.receivedAt!);
  return Array.from(Map.groupBy(newestFirst, ({ by }) => by).values(), (ofName) => ({
    last: ofName[0],
    count: ofName.reduce((sum, device) => sum + countOf(device), 0),
  })).sort((a, b) => b.count - a.count).slice(0, MOST_LISTED_DEVICES).map(({ last }) => ({
    by: last.by!,
    value: last.value ?? null,
    received_at: new Date(last.receivedAt!).toISOString(),
  }));
}
