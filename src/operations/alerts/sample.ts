/** Describes the newest readings of a rule: their values, and the fields that may name their devices. */
import type { ReadingValue } from "../../alerts/conditions.ts";
import { deviceKey } from "../../alerts/readings.ts";
import { type RowReader, storedRow } from "../../alerts/stored_rows.ts";
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { type AlertRule, type RuleColumn, ruleColumn } from "../../config/resolve/alerts.ts";
import type { UnstoredRow } from "../../ingest/copies.ts";
import { hasNoPayloadColumns } from "../../ingest/queries/document_keys.ts";
import type { Pace } from "../../platform/async/pace.ts";
import { IMPORTED_ID, type IngestedRow } from "../../storage/contract/ingest.ts";
import { areStates, factsOf, hasNewUuids, recurs } from "../topics/device_fields.ts";
import { MOST_FIELDS } from "../topics/fields.ts";
import { soundsLikeState } from "../topics/measurements.ts";
import { visitValues } from "../topics/values.ts";
import type { PreviewField } from "./answers.ts";

const SAMPLED = { topics: 20, rows: 400, fields: 64 };
const MOST_VALUES = 12;
const LONGEST_CELL = 200;

interface SampledReading {
  /** Names its alert. Undefined if it lacks the rule's `by`. */
  readonly alert: string | undefined;
  readonly value: ReadingValue | undefined;
  readonly cells: ReadonlyMap<string, string | undefined>;
}

/** @throws StorageFailure */
export async function sampleOf(
  store: RowReader,
  rule: AlertRule,
  allTopics: readonly string[],
  pace: Pace,
  unstored: readonly UnstoredRow[],
) {
  const place = store.tables.findIndex(({ name }) => name === rule.table);
  const table = store.tables[place];
  const topics = allTopics.slice(0, SAMPLED.topics);
  const limit = Math.floor(SAMPLED.rows / topics.length);
  const withoutBy = { ...rule, by: undefined, devices: undefined };
  const rulesBy = new Map<string, AlertRule>();
  const offer = (by: RuleColumn) => {
    const isValue = by.name === rule.value?.name || rule.isSingleValue;
    if (isValue || rulesBy.has(by.name) || rulesBy.size === SAMPLED.fields) return;
    rulesBy.set(by.name, { ...withoutBy, value: undefined, by });
  };
  for (const column of [...rule.by ? [rule.by] : [], ...namingColumns(table, rule)]) offer(column);
  const seenPaths = new Set<string>();
  const readings: SampledReading[] = [];
  for (const topic of topics) {
    const { rows } = await store.query({ table: place, topic, conditions: [], limit });
    const newer = unstored.filter((row) => row.topic === topic).reverse();
    for (const stored of [...newer, ...rows].slice(0, limit)) {
      await pace.yieldIfDue();
      const row = storedRow(topic, stored.receivedAt, stored.messageId, stored.doc);
      const reading = row.readingFor(withoutBy);
      if (reading === undefined || stored.messageId === IMPORTED_ID) continue;
      if (!rule.hasSparkplug) newKeys(stored, table, seenPaths).forEach(offer);
      const own = row.readingFor(rule);
      const cells = rulesBy.entries().map(([name, each]) =>
        [name, row.readingFor(each)?.by?.slice(0, LONGEST_CELL)] as const
      );
      readings.push({ alert: own && deviceKey(own), value: reading.value, cells: new Map(cells) });
    }
  }
  const values = new Set(readings.flatMap(({ value }) => value?.toString() || []));
  return {
    values: [...values].slice(0, MOST_VALUES).sort(),
    fields: [...rulesBy.keys()].flatMap((name) => described(name, readings, table, rule) ?? []),
  };
}

/** A level cannot tell the readings of one topic apart, and nor can the value in another type. */
function namingColumns(table: IngestTable, { value }: AlertRule): RuleColumn[] {
  const watched = value?.source && "path" in value.source ? `${value.source.path}` : undefined;
  return columnsOf(table).filter(({ type, source }) =>
    type !== "TIMESTAMP" && "path" in source && `${source.path}` !== watched
  );
}

/** Returns the keys without a column that are not in `seen`, and adds them there. */
function newKeys(
  { doc, isJson }: Pick<IngestedRow, "doc" | "isJson">,
  table: IngestTable,
  seen: Set<string>,
): RuleColumn[] {
  const keys: RuleColumn[] = [];
  visitValues(isJson ? JSON.parse(doc) : null, (path, value) => {
    if (seen.has(path) || seen.size === MOST_FIELDS || /^_|\[/.test(path)) return;
    seen.add(path);
    if (hasNoPayloadColumns(table)) keys.push({ name: path.replaceAll(".", "_") });
    else if (typeof value === "string" && !ruleColumn(table, path)) keys.push({ name: path });
  });
  return keys;
}

function described(
  name: string,
  readings: readonly SampledReading[],
  table: IngestTable,
  rule: AlertRule,
): PreviewField | undefined {
  const cells = readings.map(({ cells }) => cells.get(name));
  const facts = factsOf(name, cells);
  const isDeclared = table.rollups?.some(({ by }) => by.includes(name)) ?? false;
  const isMeasured = !isDeclared && cells.some((cell = "") => /^-?\d+\.\d+$/.test(cell));
  if (name !== rule.by?.name && (facts.present === 0 || isMeasured)) return undefined;
  const named = readings.filter(({ alert, cells }) => alert && cells.get(name) !== undefined);
  const splits = Map.groupBy(named, ({ alert }) => alert).values().some((ofAlert) => {
    const names = ofAlert.map(({ cells }) => cells.get(name)!);
    if (areStates(names) || soundsLikeState(name)) return false;
    if (!recurs(names)) return isDeclared && new Set(names).size > 1 && !hasNewUuids(facts);
    return isDeclared || names.some((text) => isNaN(Number(text))) ||
      explainsJumps(names, ofAlert.map(({ value }) => Number(value)));
  });
  const lacksColumn = ruleColumn(table, name) === undefined;
  return lacksColumn && !splits ? undefined : { ...facts, splits, lacks_column: lacksColumn };
}

/**
 * A number that recurs may be a reading, such as a link's quality. It is taken for a name if the values
 * jump from row to row, and are far steadier among the rows of each name.
 */
function explainsJumps(names: readonly string[], values: readonly number[]): boolean {
  const jumps = (some: readonly number[]) =>
    some.slice(1).map((value, i) => Math.abs(value - some[i]));
  const median = (some: number[]) => some.sort((a, b) => a - b)[some.length >> 1];
  const own = [...Map.groupBy(values, (_, i) => names[i]).values()].flatMap(jumps);
  return 2 * own.length >= values.length && 4 * median(own) < median(jumps(values));
}
