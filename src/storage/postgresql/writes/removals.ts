/**
 * Deletes stored messages in small batches, so that publishes can run between the batches.
 *
 * Every scan starts at the channel's oldest stored offset. This skips the index entries of deleted
 * rows, which remain until the next vacuum.
 */
import { TABLE_OF_KIND } from "../../database/columns/message_fields.ts";
import { ERASED_SIZE, ERASED_TOPIC } from "../../logs/erased.ts";
import { ofChannel, updateChannel } from "../bookkeeping/generations.ts";
import type { ChannelState } from "../../database/stores/channel_state.ts";
import { SEGMENT_RECORDS } from "../../index/segment.ts";
import type { Offset } from "../../record.ts";
import { columnsOf, keyed, type Statement, type Value } from "../client/statement.ts";
import type { Plan } from "./plan.ts";
import { erasureSql } from "../../database/columns/message_sql.ts";

const TRIM_ROWS = 2000;

const ERASURE = erasureSql("''");

const FROM_FLOOR = `channel = $1 AND "offset" >= ${ofChannel("floor")}`;

const FIRST_STORED = `(SELECT "offset" FROM records WHERE ${FROM_FLOOR} ORDER BY 1 LIMIT 1)`;

const RAISE_FLOOR = `WITH raised AS (${
  updateChannel(`floor = coalesce(${FIRST_STORED}, next)`)
} RETURNING floor)
  DELETE FROM saguin_segments WHERE channel = $1 AND segment < (SELECT floor / ${SEGMENT_RECORDS} FROM raised)`;

const COUNTED = {
  append: "bytes = bytes - freed",
  latest: "entries = entries - removed",
  queue: "bytes = bytes - freed, entries = entries - removed",
};

/**
 * Returns the statements that delete messages from a channel. Their result is the number of
 * messages and bytes deleted.
 * @param condition the SQL that selects the messages. Its parameter `$1` is the channel's name.
 */
function removal(
  { channel, kind, index }: ChannelState,
  condition: string,
  ...values: Value[]
): Required<Pick<Plan, "statements" | "stores" | "value" | "chosen">> {
  const table = TABLE_OF_KIND[kind];
  const counters = COUNTED[kind];
  const sums = "FROM (SELECT count(*), coalesce(sum(size), 0) FROM gone) AS sums (removed, freed)";
  const statements: Statement[] = [[
    `WITH gone AS (DELETE FROM ${table} WHERE ${condition} RETURNING size)
    ${updateChannel(counters, sums)} RETURNING removed, freed`,
    channel,
    ...values,
  ]];
  if (kind === "append") statements.push([RAISE_FLOOR, channel]);
  return {
    statements,
    stores: [index],
    chosen: [condition, ...values],
    value: ([[[removed, freed]]]) => ({ removed, freed }),
  };
}

function atOffsets(table: string): string {
  return keyed(table, 'channel = $1 AND "offset" = one', "$2::bigint[]");
}

export function removeOffsets(store: ChannelState, offsets: readonly Offset[]): Plan {
  return removal(store, atOffsets(TABLE_OF_KIND[store.kind]), offsets);
}

export function removeValues(
  store: ChannelState,
  values: readonly { topic: string; offset: Offset }[],
): Plan {
  const same = keyed(
    "latest_values",
    'channel = $1 AND topic = one AND "offset" = two',
    "$2::text[]",
    "$3::bigint[]",
  );
  return removal(store, same, ...columnsOf(values, "topic", "offset"));
}

export function erase({ channel, index }: ChannelState, offsets: readonly Offset[]): Plan {
  const chosen = `WHERE ${atOffsets("records")}`;
  const freed = `(SELECT coalesce(sum(size - $4), 0) FROM records ${chosen})`;
  const update = `WITH emptied AS (UPDATE records SET topic = $3, size = $4, ${ERASURE} ${chosen})
    ${updateChannel(`bytes = bytes - ${freed}`)}`;
  return { statements: [[update, channel, offsets, ERASED_TOPIC, ERASED_SIZE]], stores: [index] };
}

/**
 * Returns SQL that selects a channel's oldest messages, filtered by `condition`. The result column
 * `earlier` is a running total: the size of all previous rows.
 */
const oldest = (
  condition: string,
) => `(SELECT ctid AS place, "offset", timestamp, sum(size) OVER (ORDER BY "offset" ROWS UNBOUNDED PRECEDING) - size AS earlier
    FROM records WHERE ${FROM_FLOOR} AND ${condition} ORDER BY "offset" LIMIT ${TRIM_ROWS}) AS oldest`;

/** The deletion stops at the first message that is within the age and size limits. */
export function trim(
  log: ChannelState,
  before: bigint,
  maxBytes: number | undefined,
  below = Number.MAX_SAFE_INTEGER,
): Plan {
  const stays = `(timestamp = 0 OR timestamp >= $2) AND ${ofChannel("bytes")} - earlier <= $3`;
  const end = `SELECT coalesce(min("offset") FILTER (WHERE ${stays}), max("offset") + 1) FROM ${
    oldest('"offset" < $4')
  }`;
  return {
    ...removal(
      log,
      `${FROM_FLOOR} AND "offset" < (${end})`,
      before,
      Math.floor(maxBytes ?? Number.MAX_SAFE_INTEGER),
      below,
    ),
    value: ([[[removed, freed]]]) => ({ removed, freed, more: removed === TRIM_ROWS }),
  };
}
