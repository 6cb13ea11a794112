/** Converts a batch of publishes to SQL statements. One statement inserts all rows of a channel. */
import type { ChannelState } from "../../database/stores/channel_state.ts";
import { FIRST_OF_ENTRY, RowKind } from "../../database/requests/messages.ts";
import {
  copyOfRow,
  type Pack,
  type PackedRow,
  type RowFields,
  Unpacker,
} from "../../database/requests/packing.ts";
import { amqpCopyOf } from "../../database/requests/extension_packing.ts";
import { updateChannel } from "../bookkeeping/generations.ts";
import {
  columnsOf,
  keyed,
  Raised,
  rowsOf,
  type Runner,
  type Statement,
  unnest,
  type Value,
} from "../client/statement.ts";
import { deleteCopies, insertCopies } from "./amqp.ts";
import { forAny } from "./plan.ts";
import {
  columnNames,
  COMMON_FIELDS,
  isNullable,
  RECORD_FIELDS,
  type StoredField,
} from "../../database/columns/message_fields.ts";

export function entriesOf(pack: Pack): PackedRow[][] {
  const entries: PackedRow[][] = [];
  for (let row = new Unpacker(pack), place = 0; row.next(); place++) {
    if (row.kind & FIRST_OF_ENTRY || place === 0) entries.push([]);
    entries[entries.length - 1].push(copyOfRow(row, place, row.kind & ~FIRST_OF_ENTRY));
  }
  return entries;
}

/** Returns the columns of these fields with the size, and their values in a row of `GIVEN`. */
function insertLists(fields: readonly StoredField[]): [columns: string, values: string] {
  const values = fields.map((field) => {
    if (field.type === "flag") return `flags >> ${field.shift} & ${field.mask}`;
    return field.name === "payload" ? "substr($2::bytea, start, length)" : field.column;
  });
  return [`${columnNames(fields)}, size`, `${values}, size`];
}

const [COLUMNS, VALUES] = insertLists(COMMON_FIELDS);
const [RECORD_COLUMNS, RECORD_VALUES] = insertLists(RECORD_FIELDS);

/** The fields that are sent as an array of their own. */
const ARRAY_FIELDS = RECORD_FIELDS.filter(({ name, type }) =>
  type !== "flag" && name !== "payload"
);

const FIRST_ARRAY = 3;

/** The name and type of each array parameter. */
const ARRAYS = [
  ["start", "int"],
  ["length", "int"],
  ["flags", "int"],
  ["size", "int"],
  ...ARRAY_FIELDS.map(({ column, type }) => [column, type === "time" ? "bigint" : "text"]),
  ["number", "bigint"],
];

const TOPICS = `$${FIRST_ARRAY + ARRAYS.findIndex(([name]) => name === "topic")}`;

/** The parameters after the arrays. Holds have only their packet ids there. */
const afterArrays = (index: number) => `$${FIRST_ARRAY + ARRAYS.length + index}`;
const [COUNT, BYTES, QUEUE, JOB] = [0, 1, 2, 3].map(afterArrays);
const PACKET_IDS = afterArrays(0);

/**
 * SQL that turns array parameters into one row per message. Each array holds one column of all
 * messages.
 *
 * The statements that use this SQL have these parameters:
 * - `$1`: the channel's name.
 * - `$2`: all payloads, joined into one value.
 * - From `$3` on: the arrays of `ARRAYS`.
 *
 * When latest values are stored, `number` is the message's position in the batch, from which its
 * offset is computed. When QoS 2 publishes are stored to await PUBREL, `number` is the time at
 * which the wait began.
 */
const GIVEN = `${unnest(FIRST_ARRAY, ARRAYS.map(([, type]) => type))}
  WITH ORDINALITY AS given (${ARRAYS.map(([name]) => name)}, place)`;

/**
 * All payloads are joined into one byte string, which PostgreSQL parses faster than an array. A
 * column that has only NULLs is sent as a single NULL.
 */
function messageValues(rows: readonly PackedRow[]): Value[] {
  const payloads = new Uint8Array(rows.reduce((sum, row) => sum + row.payload.length, 0));
  let end = 0;
  const starts = rows.map(({ payload }) => {
    payloads.set(payload, end);
    return (end += payload.length) - payload.length + 1;
  });
  return [
    payloads,
    starts,
    rows.map((row) => row.payload.length),
    ...columnsOf(rows, "flags", "size"),
    ...ARRAY_FIELDS.map((field) => {
      const [cells] = columnsOf(rows, field.name as keyof RowFields);
      return isNullable(field) && cells.every((cell) => cell === null) ? null : cells;
    }),
  ];
}

/**
 * Returns the SQL that allocates the next offsets of a channel for new messages. It locks the
 * channel's row, so concurrent writers are serialised.
 */
const take = (
  more = "",
  condition = "",
) => `WITH taken AS (${updateChannel(`next = next + ${COUNT}, bytes = bytes + ${BYTES} ${more}`)}
    ${condition} RETURNING next - ${COUNT} - 1 AS base)`;

const INTO_RECORDS = `INSERT INTO records (channel, "offset", ${RECORD_COLUMNS})
  SELECT $1, base + place, ${RECORD_VALUES} FROM taken, ${GIVEN}`;

const APPEND = `${take()} ${INTO_RECORDS}`;

const DEAD_LETTER = `${
  take("", `AND EXISTS (SELECT FROM queue_items WHERE channel = ${QUEUE} AND "offset" = ${JOB})`)
}
  ${INTO_RECORDS} RETURNING "offset"`;

const ENQUEUE = `${take(`, entries = entries + ${COUNT}`)}
  INSERT INTO queue_items (channel, "offset", ${COLUMNS}) SELECT $1, base + place, ${VALUES} FROM taken, ${GIVEN}`;

const ofTopics = (topics: string) =>
  `FROM latest_values WHERE ${
    keyed("latest_values", "channel = $1 AND topic = one", `${topics}::text[]`)
  }`;

const SET = `${
  take(
    `, entries = entries + cardinality(${TOPICS}::text[]) - (SELECT count(*) ${ofTopics(TOPICS)})`,
  )
}
  INSERT INTO latest_values (channel, "offset", ${COLUMNS}) SELECT $1, base + number, ${VALUES} FROM taken, ${GIVEN}
  ON CONFLICT (channel, topic) DO UPDATE SET ("offset", ${COLUMNS}) = (excluded.offset, ${
    COLUMNS.replace(/\w+/g, "excluded.$&")
  })`;

const UNSET = `WITH gone AS (DELETE ${ofTopics("$2")} RETURNING 1)
  ${updateChannel("entries = entries - (SELECT count(*) FROM gone)")}`;

const HOLD = `INSERT INTO held_publishes (channel, held_at, packet, ${COLUMNS})
  SELECT $1, number, (${PACKET_IDS}::int[])[place], ${VALUES} FROM ${GIVEN}`;

const RELEASE =
  `WITH gone AS (DELETE FROM held_publishes WHERE channel = $1 AND client = $2 AND packet = ANY($3) RETURNING 1)
  SELECT saguin_raise('${Raised.Refused}', 'what is released is not held') FROM gone HAVING count(*) < cardinality($3)`;

function logValues(channel: string, rows: readonly PackedRow[]): Value[] {
  return [
    channel,
    ...messageValues(rows),
    null,
    rows.length,
    rows.reduce((sum, row) => sum + row.size, 0),
  ];
}

export function appendRecords(channel: string, rows: readonly PackedRow[]): Statement {
  return [APPEND, ...logValues(channel, rows)];
}

/**
 * Returns a statement that appends a message to a dead-letter channel, but only if the original
 * message is still in its queue. The statement returns the dead letter's offset.
 */
export function appendDeadLetter(
  channel: string,
  deadLetter: PackedRow,
  queue: string,
  job: number,
): Statement {
  return [DEAD_LETTER, ...logValues(channel, [deadLetter]), queue, job];
}

interface PublishPlan {
  readonly statements: Statement[];
  /** The messages that this batch adds to each channel, in the order of their new offsets. */
  readonly numberedRows: Map<number, readonly PackedRow[]>;
}

/**
 * Builds the SQL statements that store a batch of publishes in channels and AMQP queues. Rows for
 * ingest tables are handled separately.
 */
export async function planPublishes(
  rows: readonly PackedRow[],
  states: readonly ChannelState[],
  runner: Runner,
): Promise<PublishPlan> {
  const statements: Statement[] = [];
  const numberedRows: PublishPlan["numberedRows"] = new Map();
  const of = (...kinds: number[]) => rows.filter((row) => kinds.includes(row.kind));
  const byStore = (...kinds: number[]) => Map.groupBy(of(...kinds), (row) => row.tag);
  for (const [store, all] of byStore(RowKind.Release)) {
    for (const [client, own] of Map.groupBy(all, (row) => row.clientId ?? "")) {
      statements.push([RELEASE, states[store].channel, client, own.map((row) => row.extra)]);
    }
  }
  for (const [store, own] of byStore(RowKind.Hold)) {
    const named = own.map((row) => ({ ...row, clientId: row.clientId ?? "" }));
    statements.push([
      HOLD,
      states[store].channel,
      ...messageValues(named),
      ...columnsOf(own, "heldAt", "extra"),
    ]);
  }
  for (
    const [store, own] of byStore(RowKind.Append, RowKind.Enqueue, RowKind.Set, RowKind.Retain)
  ) {
    const { channel, kind } = states[store];
    if (kind === "append") statements.push(appendRecords(channel, own));
    else if (kind === "queue") statements.push([ENQUEUE, ...logValues(channel, own)]);
    numberedRows.set(
      store,
      kind === "latest" ? await planValues(channel, own, runner, statements) : own,
    );
  }
  statements.push(...insertCopies(of(RowKind.AmqpCopy).map(amqpCopyOf)));
  for (const [queue, own] of byStore(RowKind.AmqpDrop)) {
    statements.push(deleteCopies(queue, own.map((row) => Number(row.heldAt))));
  }
  return { statements, numberedRows };
}

/**
 * Builds the SQL that stores the latest message of each topic in `rows`, and adds it to
 * `statements`. An empty payload deletes the topic's stored message.
 *
 * Returns the rows that need a new offset. These are all of `rows`, with two exceptions:
 * - a row that clears a retained message
 * - a row that deletes a topic which has no stored message
 */
async function planValues(
  channel: string,
  rows: readonly PackedRow[],
  runner: Runner,
  statements: Statement[],
): Promise<PackedRow[]> {
  const deletions = rows.filter((row) => row.kind === RowKind.Set && row.payload.length === 0);
  const stored = deletions.length === 0 ? [] : await rowsOf(
    runner,
    `SELECT topic ${ofTopics("$2")} AND length(payload) > 0`,
    channel,
    deletions.map((row) => row.topic),
  );
  const valued = new Set<string>(stored.flat());
  const numberedRows: PackedRow[] = [];
  const last = new Map<string, number>();
  const removed: string[] = [];
  for (const row of rows) {
    const had = valued.delete(row.topic);
    if (row.payload.length > 0) valued.add(row.topic);
    if (row.payload.length === 0 && row.kind === RowKind.Retain) {
      last.delete(row.topic);
      removed.push(row.topic);
    } else if (row.payload.length > 0 || had) last.set(row.topic, numberedRows.push(row));
  }
  const numbers = [...last.values()];
  const values = messageValues(numbers.map((number) => numberedRows[number - 1]));
  statements.push(
    ...forAny(removed, UNSET, channel, removed),
    ...forAny(numberedRows, SET, channel, ...values, numbers, numberedRows.length, 0),
  );
  return numberedRows;
}
