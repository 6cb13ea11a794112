import { columnsOf } from "../config/ingest/table.ts";
import { type AlertRule, ruleColumn } from "../config/resolve/alerts.ts";
import { EVERY_ROW } from "../ingest/maintenance/removal.ts";
import type { IngestStore, RowChoice } from "../storage/contract/ingest.ts";
import { matches } from "../topics/filter.ts";
import { topicLevel } from "../topics/level.ts";
import { deviceKey, type DeviceName } from "./readings.ts";
import { type LastReadings, storedDevices, storedReadings } from "./stored_rows.ts";

/** A device's other rows are usually near a deleted one, so the search goes back from it in steps. */
const STEPS_BACK_MS = [0, 60_000, 3_600_000, 86_400_000];

/** Returns a rule that finds the devices of a table as a rule did that is no longer in force. */
export function formerRule(store: IngestStore, name: string, by: string | undefined): AlertRule {
  const table = store.tables.find((each) => each.name === name)!;
  return {
    table: name,
    by: by === undefined ? undefined : ruleColumn(table, by) ?? { name: by },
    time: { name: "_received_at" },
  } as AlertRule;
}

/**
 * Returns the function that tells, after a deletion, which devices it has meant. A choice by topic,
 * level or `by` names them, even if retention has taken their rows. Any other choice means those
 * that lose their last row, of which it looks only at those whose keys `matters` accepts.
 */
export async function erasedTest(
  store: IngestStore,
  rule: AlertRule,
  choice: RowChoice,
): Promise<(matters: (key: string) => boolean) => Promise<(device: DeviceName) => boolean>> {
  const columns = columnsOf(store.tables.find(({ name }) => name === rule.table)!);
  const readers = [...choice.among].map(([name, allowed]) => {
    const source = columns.find((column) => column.name === name)?.source;
    const level = source && "level" in source ? source.level : undefined;
    const texts: (string | null)[] = allowed.map(String);
    if (name === rule.by?.name) return ({ by }: DeviceName) => texts.includes(by!);
    if (name !== "_topic" && level === undefined) return undefined;
    return ({ topic }: DeviceName) => texts.includes(level ? topicLevel(topic, level) : topic);
  });
  if (choice.conditions.length === 0 && !readers.includes(undefined)) {
    const isNamed = (device: DeviceName) =>
      matches(choice.filter ?? device.topic, device.topic) && readers.every((is) => is!(device));
    return () => Promise.resolve(isNamed);
  }
  const touched = await storedDevices(store, rule, choice);
  return async (matters) => {
    const gone = new Map(touched.entries().filter(([key]) => matters(key)));
    await removeThoseWithRows(store, rule, gone);
    return (device) => gone.has(deviceKey(device));
  };
}

async function removeThoseWithRows(
  store: IngestStore,
  rule: AlertRule,
  devices: LastReadings,
): Promise<void> {
  if (devices.size === 0) return;
  const [topic, ...others] = new Set(devices.values().map(({ topic }) => topic));
  // A Sparkplug sender has rows of several topics.
  const filter = others.length > 0 || rule.hasSparkplug ? rule.topic : topic;
  const at = devices.values().reduce(
    (least, { receivedAt }) => Math.min(least, receivedAt),
    Infinity,
  );
  const bounds = [undefined, ...STEPS_BACK_MS.map((ms) => at - ms), undefined];
  for (let i = 1; i < bounds.length; i++) {
    const rows = { ...EVERY_ROW, filter, from: bounds[i], to: bounds[i - 1] };
    for await (const found of storedReadings(store, rule, rows)) {
      for (const device of found) devices.delete(deviceKey(device));
      if (devices.size === 0) return;
    }
  }
}
