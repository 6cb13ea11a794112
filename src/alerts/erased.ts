import { columnsOf } from "../config/ingest/table.ts";
import { type AlertRule, ruleColumn } from "../config/resolve/alerts.ts";
import type { IngestStore, RowChoice } from "../storage/contract/ingest.ts";
import { matches } from "../topics/filter.ts";
import { topicLevel } from "../topics/level.ts";
import { deviceKey, type DeviceName } from "./readings.ts";
import { storedDevices } from "./stored_rows.ts";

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
 * that lose their last row.
 */
export async function erasedTest(
  store: IngestStore,
  rule: AlertRule,
  choice: RowChoice,
): Promise<() => Promise<(device: DeviceName) => boolean>> {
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
  return async () => {
    const left = await storedDevices(store, rule);
    return (device) => touched.has(deviceKey(device)) && !left.has(deviceKey(device));
  };
}
