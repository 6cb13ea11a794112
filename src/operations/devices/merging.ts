/** Gives each topic one source, although several tables and the topic tree may have it. */
import type { Pace } from "../../platform/async/pace.ts";
import { matches } from "../../topics/filter.ts";
import type { OperationsCore } from "../core.ts";
import type { DeviceSource, LastValue } from "./source.ts";
import type { TableDevices } from "./table_devices.ts";

/** A message that is so much later than the last row was not stored. The tree counts in seconds. */
const UNSTORED_MS = 2_000;

/** The later source says what the topic is. Of a field that both have, the saved value counts. */
function merged(earlier: DeviceSource, later: DeviceSource): DeviceSource {
  const isSameMessage = later.atMs! - earlier.atMs! <= UNSTORED_MS;
  const both = (of: (source: DeviceSource) => readonly LastValue[]) => {
    const values = new Map(of(earlier).map((last) => [last.field, last]));
    for (const last of of(later)) {
      const { place } = values.get(last.field) ?? {};
      if (!place || last.place || !isSameMessage) {
        values.set(last.field, { ...last, place: last.place ?? place });
      }
    }
    return [...values.values()];
  };
  const { topic, by, named, atMs, repeatedMs, traits, order, isOutdated, unreadBeforeMs } = later;
  return {
    ...{ topic, by, named, atMs, repeatedMs, traits, order, isOutdated, unreadBeforeMs },
    silentAfterMs: later.silentAfterMs ?? (isSameMessage ? earlier.silentAfterMs : undefined),
    signs: both(({ signs }) => signs),
    values: () => both((source) => source.values()),
  };
}

export async function mergedSources(
  tables: readonly TableDevices[],
  messages: readonly DeviceSource[],
  routes: OperationsCore["routes"],
  pace: Pace,
): Promise<DeviceSource[]> {
  const sources = new Map<string, DeviceSource>();
  /** The topics whose rows say more than their last message can. */
  const decoded = new Set<string>();
  const isJob = (topic: string) => routes.holdsJobs(topic);
  let count = 0;
  for (const device of tables.values().flatMap(({ devices }) => devices.values())) {
    if (++count % 64 === 0) await pace.yieldIfDue();
    if (device.isCleared || isJob(device.topic)) continue;
    const { isDecoded, filters } = device.layout;
    if ((device.by || isDecoded) && filters.some((filter) => matches(filter, device.topic))) {
      decoded.add(device.topic);
    }
    const key = device.by ? [device.topic, ...device.cells].join("#") : device.topic;
    const known = sources.get(key);
    sources.set(
      key,
      !known ? device : known.atMs! > device.atMs ? merged(device, known) : merged(known, device),
    );
  }
  for (const message of messages) {
    if (++count % 64 === 0) await pace.yieldIfDue();
    const { topic, atMs } = message;
    if (decoded.has(topic) || isJob(topic)) continue;
    const known = sources.get(topic);
    if (!known) sources.set(topic, message);
    else if (atMs! - (known.repeatedMs ?? known.atMs!) > UNSTORED_MS) {
      sources.set(topic, merged(known, message));
    }
  }
  return [...sources.values()];
}
