/**
 * The route `ingest/<table>`, which returns rows, newest first. A request contains no SQL: it names
 * configured columns, and its values are passed as bound parameters.
 */
import { columnName } from "../../config/ingest/names.ts";
import { Zone } from "../../platform/time/buckets.ts";
import type {
  IngestAnswer,
  IngestedRow,
  IngestPlace,
  IngestQuery,
  IngestTable,
} from "../../storage/contract/ingest.ts";
import type { HttpResponse } from "../../listeners/http/message.ts";
import type { Spool } from "../../listeners/http/spool.ts";
import {
  BadParameter,
  boundOf,
  conditionOf,
  MOST_CONDITIONS,
  PARAMETERS_OF,
  readLimit,
  single,
} from "./parameters.ts";

const ROWS = 100;
const MOST_ROWS = 1_000;

/** The page polls the newest rows, which may be a camera's pictures. It gets the start of these. */
const LONG_DOC = 8_192;
const START_OF_DOC = 300;

const UTC = new Zone("UTC");

const PARAMETERS = PARAMETERS_OF.rows;

export function readQuery(
  table: number,
  { columns }: IngestTable,
  parameters: URLSearchParams,
  now: number,
): IngestQuery {
  const types = new Map([...columns].map(([key, type]) => [columnName(key), type]));
  const [topic, from, to, before] = PARAMETERS.map((name) => single(parameters, name));
  if (/[+#]/.test(topic ?? "")) {
    throw new BadParameter("topic is one topic; wildcards do not go here");
  }
  const limit = readLimit(parameters, ROWS, MOST_ROWS);
  const conditions = [...parameters.keys()].filter((name) => !PARAMETERS.includes(name))
    .map((name) => conditionOf(name, single(parameters, name)!, types, PARAMETERS));
  if (conditions.length > MOST_CONDITIONS) {
    throw new BadParameter(`more than ${MOST_CONDITIONS} conditions on columns`);
  }
  return {
    table,
    topic,
    from: from === undefined ? undefined : boundOf("from", from, UTC, now),
    to: to === undefined ? undefined : boundOf("to", to, UTC, now),
    before: before === undefined ? undefined : placeOf(before),
    conditions,
    limit,
  };
}

function placeOf(text: string): IngestPlace {
  const [, receivedAt, id] = /^(-?\d{1,15})\.(\d{1,15})$/.exec(text) ?? [];
  if (id === undefined) throw new BadParameter("before is not what an answer's next was");
  return { receivedAt: Number(receivedAt), id: Number(id) };
}

/**
 * The stored JSON payloads are copied into the response as text, because parsing them would round
 * large numbers.
 */
export async function rowsResponse(
  table: string,
  { rows, next }: IngestAnswer,
  spool: Spool,
  notes: readonly string[],
  cutsLong: boolean,
): Promise<HttpResponse> {
  const list = rows.map((row) => rowOf(row, cutsLong)).join(",");
  const where = next === undefined ? null : `${next.receivedAt}.${next.id}`;
  const text = `{"table":${JSON.stringify(table)},"rows":[${list}],"returned":${rows.length},` +
    `"next":${JSON.stringify(where)}${
      notes.length > 0 ? `,"notes":${JSON.stringify(notes)}` : ""
    }}`;
  return {
    status: 200,
    contentType: "application/json",
    body: await spool.store(table, [new TextEncoder().encode(text)]),
  };
}

function rowOf(row: IngestedRow, cutsLong: boolean): string {
  const { id, topic, receivedAt, messageId, doc, isJson } = row;
  const head = JSON.stringify({
    id,
    topic,
    received_at: momentText(receivedAt),
    message_id: messageId,
  });
  const payload = cutsLong && doc.length > LONG_DOC
    ? `"doc_start":${JSON.stringify(doc.slice(0, START_OF_DOC))}`
    : `"doc":${isJson ? doc : JSON.stringify(doc)}`;
  return `${head.slice(0, -1)},${payload}}`;
}

/** Returns the number unchanged if it is outside the range of `Date`. */
function momentText(ms: number): string | number {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? ms : date.toISOString();
}
