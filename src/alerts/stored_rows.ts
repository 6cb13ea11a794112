/** Reads what a table knew of its devices before a rule began to watch it. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import { EVERY_ROW } from "../ingest/maintenance/removal.ts";
import {
  DOCUMENT,
  IMPORTED_ID,
  type IngestPlace,
  type IngestStore,
  type RowChoice,
} from "../storage/ingest.ts";
import { crc32c } from "../storage/snapshot/crc32c.ts";
import { matches } from "../topics/filter.ts";
import { deviceKey, type DeviceReading, WatchedRow } from "./readings.ts";
import { looksStored } from "./replay.ts";

/**
 * A last reading is looked for among this many of a topic's newest rows, so that a value that a
 * device never sends does not cost a scan of the table. With `by`, the topics share `inAll` rows.
 * They share `ofUploads` further rows for getting past uploads of stored readings.
 */
const ROWS_SEARCHED = { ofATopic: 100, inAll: 100_000, ofUploads: 100_000 };

const LARGEST_PAGE = 500;

const IMPORTED: RowChoice = { ...EVERY_ROW, among: new Map([["_message_id", [IMPORTED_ID]]]) };

export interface StoredReading extends DeviceReading {
  /** The checksum of the row's document, which for JSON is that of the payload. */
  readonly checksum?: number;
  /** For a rule on a value, all that the search has found of the device, last arrival first. */
  readonly rows?: readonly DeviceReading[];
}

/** The last reading of each device, by `deviceKey`. */
export type LastReadings = Map<string, StoredReading>;

const encoder = new TextEncoder();

/**
 * Returns the devices that have rows, each with the time of its last one. Imported rows are left out.
 * @throws StorageFailure
 */
export async function storedDevices(
  store: IngestStore,
  rule: AlertRule,
  choice: RowChoice = { ...EVERY_ROW, filter: rule.topic },
): Promise<LastReadings> {
  const { table, by } = rule;
  const isKey = by !== undefined && by.type === undefined;
  const columns = ["_topic", ...by === undefined ? [] : [isKey ? DOCUMENT : by.name]];
  const scan = { ...choice, table, time: "_received_at", columns, except: IMPORTED };
  const naming = { ...rule, value: undefined };
  const found: LastReadings = new Map();
  for await (const rows of store.scan(isKey ? scan : { ...scan, newestBy: columns })) {
    for (const [, time, name, cell] of rows) {
      const topic = name as string;
      if (isKey) keepNewer(found, storedRow(topic, time, null, `${cell}`).readingFor(naming));
      else if (cell !== null) {
        keepNewer(found, { topic, by: cell?.toString(), time, receivedAt: time });
      }
    }
  }
  return found;
}

/**
 * Returns the last readings for each of the rules of one table. Imported rows are left out.
 * @param wanted for each rule the topics to search, or undefined for all that it matches
 * @param goesOn returns false if the search is to be given up
 * @throws StorageFailure
 */
export async function lastReadings(
  store: IngestStore,
  rules: readonly AlertRule[],
  wanted: readonly (ReadonlySet<string> | undefined)[],
  goesOn: () => boolean,
): Promise<LastReadings[]> {
  const found = rules.map((): LastReadings => new Map());
  if (wanted.every((topics) => topics?.size === 0)) return found;
  const table = store.tables.findIndex(({ name }) => name === rules[0].table);
  const topics = await storedDevices(store, { ...rules[0], by: undefined }, EVERY_ROW);
  const share = Math.max(ROWS_SEARCHED.ofATopic, ROWS_SEARCHED.inAll / topics.size);
  const isSilence = (i: number) => rules[i].condition.kind === "silence";
  const usualRows = (i: number) => rules[i].by ? share : ROWS_SEARCHED.ofATopic;
  let spare = ROWS_SEARCHED.ofUploads;
  for (const { topic, time } of topics.values()) {
    let open = [...rules.keys()].filter((i) =>
      wanted[i]?.has(topic) ?? matches(rules[i].topic ?? topic, topic)
    );
    const seen = rules.map((): (StoredReading & { id: number })[] => []);
    let before: IngestPlace | undefined;
    for (let read = 0, limit = 2; open.length > 0 && goesOn(); limit *= 7) {
      limit = Math.min(limit, LARGEST_PAGE);
      const page = await store.query({ table, topic, to: time + 1, conditions: [], before, limit });
      for (const { id, receivedAt, messageId, doc } of page.rows) {
        if (messageId === IMPORTED_ID) continue;
        const row = storedRow(topic, receivedAt, messageId, doc);
        const checksum = crc32c(encoder.encode(doc));
        for (const i of open) {
          const reading = row.readingFor(rules[i]);
          if (reading !== undefined) seen[i].push({ ...reading, id, checksum });
        }
      }
      before = page.next;
      if (before === undefined) break;
      if (open.every((i) => read >= usualRows(i))) spare -= limit;
      read += limit;
      // No reading is dated after its receipt, so older rows cannot have a later one.
      const isFound = (i: number) =>
        seen[i].some(({ time, isHistorical }) =>
          isSilence(i) || !isHistorical && time >= before!.receivedAt
        );
      const isInUpload = (i: number) => spare > 0 && !isFound(i) && looksStored(seen[i]);
      open = open.filter((i) => read < usualRows(i) ? rules[i].by || !isFound(i) : isInUpload(i));
    }
    for (const [i, all] of seen.entries()) {
      for (const [key, readings] of Map.groupBy(all.sort((a, b) => b.id - a.id), deviceKey)) {
        found[i].set(key, isSilence(i) ? readings[0] : { ...readings[0], rows: readings });
      }
    }
  }
  return found;
}

/** @throws StorageFailure */
export async function hasRows(store: IngestStore, name: string): Promise<boolean> {
  const table = store.tables.findIndex((each) => each.name === name);
  return (await store.query({ table, conditions: [], limit: 1 })).rows.length > 0;
}

/** Of two readings with the same time, the one that was found first is the later row. */
function keepNewer(found: LastReadings, reading: DeviceReading | undefined): void {
  if (reading === undefined) return;
  const key = deviceKey(reading);
  if (reading.receivedAt > (found.get(key)?.receivedAt ?? -Infinity)) found.set(key, reading);
}

function storedRow(topic: string, time: number, id: string | null, doc: string): WatchedRow {
  return new WatchedRow(topic, time, id, () => {
    try {
      return { doc, parsed: JSON.parse(doc) };
    } catch {
      // Another program has written something that is no JSON, which has no readings.
      return { doc: "{}" };
    }
  });
}
