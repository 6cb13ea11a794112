/** Reads what a table knew of its devices before a rule began to watch it. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import { sparkplugSender } from "../ingest/facts/sender.ts";
import type { TableWills } from "../ingest/facts/known_wills.ts";
import { EVERY_ROW } from "../ingest/maintenance/removal.ts";
import { isOutdatedRow } from "../ingest/payloads/sparkplug_marks.ts";
import { jsonValue } from "../platform/text/decoding.ts";
import {
  DOCUMENT,
  IMPORTED_ID,
  type IngestPlace,
  type IngestScan,
  type IngestStore,
  type RowChoice,
} from "../storage/contract/ingest.ts";
import { crc32c } from "../storage/hashes/crc32c.ts";
import { meets } from "./conditions.ts";
import { deviceKey, type DeviceReading, type RowFacts, WatchedRow } from "./readings.ts";
import { looksStored } from "./replay.ts";
import { watchedTopic, watchesDevice } from "./watched_topic.ts";

/**
 * A last reading is looked for among this many of a topic's newest rows, so that a value that a
 * device never sends does not cost a scan of the table. With `by`, the topics share `inAll` rows.
 * They share `ofUploads` further rows for getting past uploads of stored readings, and for going back
 * to a birth whose value would fire an alert.
 */
const ROWS_SEARCHED = { ofATopic: 100, inAll: 100_000, ofUploads: 100_000 };

/** The last reading is nearly always in the newest rows, so the pages of a search begin small. */
const PAGE_ROWS = { first: 2, growth: 7, most: 500 };

const IMPORTED: RowChoice = { ...EVERY_ROW, among: new Map([["_message_id", [IMPORTED_ID]]]) };

export interface StoredReading extends DeviceReading {
  /** The checksum of the row's document, which for JSON is that of the payload. */
  readonly checksum?: number;
  /** That of the sender's last birth. */
  readonly birthId?: string;
  /** How many readings of the device the search has found. */
  readonly count?: number;
  /** For a rule on a value, all that the search has found of the device, last arrival first. */
  readonly rows?: readonly DeviceReading[];
}

type FoundReading = StoredReading & { readonly id: number };

/** The last reading of each device, by `deviceKey`. */
export type LastReadings = Map<string, StoredReading>;

export type RowReader = Pick<IngestStore, "tables" | "scan" | "query">;

const encoder = new TextEncoder();

/**
 * Returns the devices that have rows, each with the time of its last one. Imported rows are left out.
 * @throws StorageFailure
 */
export async function storedDevices(
  store: RowReader,
  rule: AlertRule,
  choice: RowChoice = { ...EVERY_ROW, filter: rule.topic },
): Promise<LastReadings> {
  const found: LastReadings = new Map();
  for await (const readings of storedReadings(store, rule, choice)) {
    for (const reading of readings) keepNewer(found, reading);
  }
  return found;
}

/** Yields batches of readings without values. The last one of each device is among them. */
export async function* storedReadings(
  store: RowReader,
  rule: AlertRule,
  choice: RowChoice & Pick<IngestScan, "from" | "to">,
): AsyncIterable<DeviceReading[]> {
  const { table, by } = rule;
  const isKey = by !== undefined && by.type === undefined;
  const columns = ["_topic", ...by === undefined ? [] : [isKey ? DOCUMENT : by.name]];
  const scan = { ...choice, table, time: "_received_at", columns, except: IMPORTED };
  const naming = { ...rule, value: undefined };
  for await (const rows of store.scan(isKey ? scan : { ...scan, newestBy: columns })) {
    yield rows.flatMap(([, time, name, cell]) => {
      const topic = name as string;
      if (isKey) return storedRow(topic, time, null, `${cell}`).readingFor(naming) ?? [];
      if (cell === null || !watchesDevice(rule, cell?.toString())) return [];
      const own = watchedTopic(rule, topic)?.topic;
      return own ? { topic: own, by: cell?.toString(), time, receivedAt: time } : [];
    });
  }
}

/** Returns the topics that have rows in the rule's table, whether the rule watches them or not. */
export function storedTopics(
  store: RowReader,
  rule: AlertRule,
  filter?: string,
): Promise<LastReadings> {
  return storedDevices(store, { ...rule, by: undefined, topic: filter, hasSparkplug: false });
}

/**
 * Returns the last readings for each of the rules of one table. Imported rows are left out.
 * @param wanted for each rule the topics of the alerts to search for, or undefined for all
 * @param wills with their ids, if the table notes any
 * @param goesOn returns false if the search is to be given up
 * @param topics what `storedTopics` has returned, if the caller has asked
 * @throws StorageFailure
 */
export async function lastReadings(
  store: RowReader,
  rules: readonly AlertRule[],
  wanted: readonly (ReadonlySet<string> | undefined)[],
  wills: TableWills | undefined,
  goesOn: () => boolean,
  topics?: LastReadings,
): Promise<LastReadings[]> {
  const found = rules.map((): LastReadings => new Map());
  if (wanted.every((topics) => topics?.size === 0)) return found;
  const table = store.tables.findIndex(({ name }) => name === rules[0].table);
  topics ??= await storedTopics(store, rules[0]);
  const all = rules.map(() => new Map<string, FoundReading[]>());
  /** For each rule, by the topic of their alert, the last births whose values meet its condition. */
  const births = rules.map(() => new Map<string, FoundReading[]>());
  const share = Math.max(ROWS_SEARCHED.ofATopic, ROWS_SEARCHED.inAll / topics.size);
  const isSilence = (i: number) => rules[i].condition.kind === "silence";
  const usualRows = (i: number) => rules[i].by ? share : ROWS_SEARCHED.ofATopic;
  const willIds = wills?.rowIds() ?? new Set();
  let spare = ROWS_SEARCHED.ofUploads;
  for (const { topic, time } of birthsFirst(topics, rules[0])) {
    const watched = rules.map((rule) => watchedTopic(rule, topic));
    let open = [...rules.keys()].filter((i) =>
      watched[i] !== undefined && (wanted[i]?.has(watched[i].topic) ?? true)
    );
    const diedAt = wills?.diedAt(topic);
    const seen = rules.map((): FoundReading[] => []);
    const ofListed = rules.map(() => new Map<string, DeviceReading[]>());
    let before: IngestPlace | undefined;
    let read = 0;
    let limit = PAGE_ROWS.first;
    while (open.length > 0 && goesOn()) {
      const page = await store.query({ table, topic, to: time + 1, conditions: [], before, limit });
      for (const { id, receivedAt, messageId, doc } of page.rows) {
        if (messageId === IMPORTED_ID) continue;
        const row = storedRow(topic, receivedAt, messageId, doc, {
          diedAt,
          isWill: willIds.has(id),
        });
        const checksum = crc32c(encoder.encode(doc));
        for (const i of open) {
          const next = watched[i]!.kind === "DEATH" ? seen[i].at(-1) : undefined;
          if (next !== undefined && isOutdatedRow(doc)) next.hasCounted = true;
          const reading = row.readingFor(rules[i]);
          if (reading === undefined || isSilence(i) && reading.role === "will") continue;
          seen[i].push({ ...reading, id, checksum });
          if (rules[i].devices) ofListed[i].getOrInsert(reading.by!, []).push(reading);
        }
      }
      before = page.next;
      if (before === undefined) break;
      const wasSparePage = open.every((i) => read >= usualRows(i));
      if (wasSparePage) spare -= limit;
      read += limit;
      limit = Math.min(PAGE_ROWS.growth * limit, PAGE_ROWS.most);
      // No reading is dated after its receipt, so older rows cannot have a later one.
      const isFound = (i: number, readings: readonly DeviceReading[] = seen[i]) =>
        readings.some(({ time, isHistorical, role, birthId }) => {
          if (isSilence(i) || role === "will") return true;
          // The last births may be repeats of one that came before the last data.
          if (birthId !== undefined) return birthId !== readings[0].birthId;
          return !isHistorical && time >= before!.receivedAt;
        });
      const isInUpload = (i: number) => !isFound(i) && looksStored(seen[i]);
      // A node reports only changes, so the value may have changed in any row since its birth.
      const isAfterBirth = (i: number) =>
        births[i].get(watched[i]!.topic)?.some(({ by, receivedAt }) =>
          receivedAt <= before!.receivedAt &&
          !seen[i].some((each) => each.by === by && !each.isHistorical)
        );
      const goesFurther = (i: number) => spare > 0 && (isInUpload(i) || isAfterBirth(i));
      const hasAllListed = (i: number) =>
        rules[i].devices?.every((name) => isFound(i, ofListed[i].get(name) ?? []));
      // With `by`, any row of the topic may be the last one of another device.
      const mayFindMore = (i: number) => rules[i].by ? !hasAllListed(i) : !isFound(i);
      open = open.filter((i) => read < usualRows(i) ? mayFindMore(i) : goesFurther(i));
    }
    for (const [i, ofTopic] of seen.entries()) {
      for (const [key, readings] of Map.groupBy(ofTopic, deviceKey)) {
        const [last] = readings;
        all[i].set(key, all[i].get(key)?.concat(readings) ?? readings);
        if (last.role !== "birth" || !meets(rules[i], last.value)) continue;
        births[i].getOrInsert(last.topic, []).push(last);
      }
    }
  }
  for (const [i, ofRule] of all.entries()) {
    for (const [key, rows] of ofRule) {
      rows.sort((a, b) => b.id - a.id);
      const birthId = rows.find(({ role }) => role === "birth")?.birthId;
      found[i].set(key, {
        ...rows[0],
        birthId,
        count: rows.length,
        rows: isSilence(i) ? undefined : rows,
      });
    }
  }
  return found;
}

function birthsFirst(topics: LastReadings, { hasSparkplug }: AlertRule): DeviceReading[] {
  const isBirth = ({ topic }: DeviceReading) =>
    hasSparkplug && sparkplugSender(topic)?.kind === "BIRTH";
  const { births = [], others = [] } = Object.groupBy(
    topics.values(),
    (each) => isBirth(each) ? "births" : "others",
  );
  return [...births, ...others];
}

/** @throws StorageFailure */
export async function newestRow(
  store: RowReader,
  name: string,
  topic?: string,
): Promise<WatchedRow | undefined> {
  const table = store.tables.findIndex((each) => each.name === name);
  const row = (await store.query({ table, topic, conditions: [], limit: 1 })).rows.at(0);
  return row && storedRow(row.topic, row.receivedAt, row.messageId, row.doc);
}

/**
 * Returns false if the rule's table is empty, or has only imported rows.
 * @throws StorageFailure
 */
export async function hasReceivedRows(store: RowReader, rule: AlertRule): Promise<boolean> {
  const row = await newestRow(store, rule.table);
  return row !== undefined &&
    (row.messageId !== IMPORTED_ID || (await storedTopics(store, rule)).size > 0);
}

/** Of two readings with the same time, the one that was found first is the later row. */
function keepNewer(found: LastReadings, reading: DeviceReading | undefined): void {
  if (reading === undefined) return;
  const key = deviceKey(reading);
  if (reading.receivedAt > (found.get(key)?.receivedAt ?? -Infinity)) found.set(key, reading);
}

export function storedRow(
  topic: string,
  time: number,
  id: string | null,
  doc: string,
  facts?: RowFacts,
): WatchedRow {
  return new WatchedRow(topic, time, id, () => {
    const parsed = jsonValue(doc);
    // Another program may have written something that is no JSON, which has no readings.
    return parsed === undefined ? { doc: "{}" } : { doc, parsed };
  }, facts);
}
