/** Finds the last message of a topic in the tables, for the time after a restart. */
import { Buffer } from "node:buffer";
import { EVERY_ROW } from "../../ingest/maintenance/removal.ts";
import { withInvalidValues } from "../../ingest/payloads/invalid_values.ts";
import type { IngestPlace, IngestStore } from "../../storage/contract/ingest.ts";
import { isSameField, visitValues } from "./values.ts";

/** The topic tree gets this many topics of each table, those that reported last. */
const MOST_TOPICS = 500;

/** A field is sought in as many rows as its plot reads. Parsing longer rows would delay publishes. */
const SEARCHED = { pages: 20, rows: 50, length: 16 * 1024 };

export interface TableMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly atMs: number;
  readonly table: string;
}

export async function newestRow(
  store: IngestStore,
  table: number,
  topic: string,
): Promise<TableMessage | undefined> {
  const [row] = (await store.query({ table, topic, conditions: [], limit: 1 })).rows;
  if (row === undefined) return undefined;
  const payload = row.isJson ? payloadOf(withInvalidValues(row.doc)) : Buffer.from(row.doc);
  return { topic, payload, atMs: row.receivedAt, table: store.tables[table].name };
}

/** Returns some of a topic's newest rows that have a field, as documents with their times of receipt. */
export async function rowsWithField(
  store: IngestStore,
  table: number,
  topic: string,
  field: string,
): Promise<[document: unknown, atMs: number][]> {
  const found: [unknown, number][] = [];
  let before: IngestPlace | undefined;
  for (let page = 0; page < SEARCHED.pages && found.length === 0; page++) {
    const answer = await store.query({
      table,
      topic,
      conditions: [],
      before,
      limit: SEARCHED.rows,
    });
    for (const { doc, isJson, receivedAt } of answer.rows) {
      const document = isJson && doc.length <= SEARCHED.length &&
        JSON.parse(withInvalidValues(doc));
      let hasField = false;
      visitValues(document, (name) => hasField ||= isSameField(name, field));
      if (hasField) found.push([document, receivedAt]);
    }
    if ((before = answer.next) === undefined) break;
  }
  return found;
}

/** A table wraps a payload that is no JSON object. This takes it out again. */
function payloadOf(doc: string): Uint8Array {
  const [, key, text] = /^\{"(payload|payload_b64)":([^]*)\}$/.exec(doc) ?? [];
  const parsed = key && JSON.parse(doc);
  if (!parsed || Object.keys(parsed).length > 1) return Buffer.from(doc);
  if (typeof parsed[key] !== "string") return Buffer.from(text);
  return Buffer.from(parsed[key], key === "payload" ? "utf8" : "base64");
}

export async function* newestRows(store: IngestStore): AsyncIterable<TableMessage> {
  const columns = ["_topic"];
  for (const [place, { name: table }] of store.tables.entries()) {
    let topics: (readonly [topic: string, atMs: number])[] = [];
    const scan = { ...EVERY_ROW, table, time: "_received_at", columns, newestBy: columns };
    for await (const rows of store.scan(scan)) {
      topics = [...topics, ...rows.map(([, atMs, topic]) => [String(topic), atMs] as const)]
        .sort((a, b) => b[1] - a[1]).slice(0, MOST_TOPICS);
    }
    for (const topic of new Map(topics).keys()) {
      const message = await newestRow(store, place, topic);
      if (message !== undefined) yield message;
    }
  }
}
