/**
 * Reads the latest value of each topic in given ranges of topics, for `latest` channels and
 * retained messages.
 */
import { matches } from "../../../topics/filter.ts";
import type {
  DueAnswer,
  Read,
  ValuesAnswer,
  ValueScanStep,
} from "../../database/requests/messages.ts";
import { TOPIC_COLUMN } from "../../database/requests/packing.ts";
import { after, type TopicRange } from "../../index/topic_ranges.ts";
import type { Runner, Value } from "../client/statement.ts";
import { cutAt, packed, page, PAGE_VALUE } from "./messages.ts";
import { EXPIRY, INTERVAL } from "./value_ages.ts";

/**
 * A topic filter is converted to a LIKE pattern only if it has fewer `+` wildcards than this. With
 * more wildcards, the pattern could cost the server more than it saves.
 */
const MOST_WILDCARDS = 8;

/** Returns a LIKE pattern that matches at least the topics that `filter` matches. */
export function patternOf(filter: string): string {
  return filter.split("+").length > MOST_WILDCARDS
    ? "%"
    : filter.replace(/[%_\\]/g, "\\$&").replace(/\+|\/?#/g, "%");
}

/** An `end` of NULL means that the range has no end. */
export function inRange(start: string, end: string): string {
  const past =
    "(SELECT topic || chr(1) FROM latest_values WHERE channel = $1 ORDER BY topic DESC LIMIT 1)";
  return `topic >= ${start} AND topic < coalesce(${end}, ${past})`;
}

const MATCHING = page(
  "latest_values",
  PAGE_VALUE,
  `channel = $1 AND ${
    inRange("$4", "$5")
  } AND topic LIKE $6 AND "offset" >= $7 AND length(payload) >= $8`,
  "topic",
);

export async function matchingValues(
  runner: Runner,
  channel: string,
  read: Extract<Read, { op: "values" }>,
): Promise<ValuesAnswer> {
  const { filter, from, deletions, max, ranges } = read;
  const [rows] = await runner.run([[
    MATCHING,
    channel,
    max,
    read.maxBytes,
    ...ranges[0],
    patternOf(filter),
    from,
    deletions ? 0 : 1,
  ]]);
  return {
    records: packed(rows.filter((row) => matches(filter, row[TOPIC_COLUMN]))),
    left: leftAfter(read, cutAt(rows)?.[TOPIC_COLUMN]),
  };
}

/** `OFFSET 0` forces one index lookup for each topic. */
export const STAMPS = `SELECT '[' || coalesce(string_agg(format('%s,%s,"%s",%s,%s',
    place - 1, "offset", timestamp, length(payload), coalesce(${INTERVAL}, -1)), ','), '') || ']'
  FROM unnest($2::text[]) WITH ORDINALITY AS wanted (name, place),
    LATERAL (SELECT * FROM latest_values WHERE channel = $1 AND topic = name OFFSET 0) AS stored`;

export async function dueValues(
  runner: Runner,
  channel: string,
  read: Extract<Read, { op: "dueValues" }>,
): Promise<DueAnswer> {
  const times: Value[] = [read.valuesBefore, read.deletionsBefore, read.expiredAt];
  const [rows] = await runner.run([[
    `SELECT topic, "offset", timestamp FROM latest_values WHERE channel = $1 AND ${
      inRange("$3", "$4")
    } AND timestamp > 0
      AND (timestamp < CASE WHEN length(payload) > 0 THEN $5::bigint ELSE $6 END OR ${EXPIRY} <= $7)
    ORDER BY topic LIMIT $2`,
    channel,
    read.rows,
    ...read.ranges[0],
    ...times,
  ]]);
  return {
    values: rows.map(([topic, offset, at]) => ({ topic, offset, timestamp: BigInt(at) })),
    left: leftAfter(read, rows[read.rows - 1]?.[0]),
  };
}

function leftAfter(
  { ranges: [[, end], ...later] }: ValueScanStep,
  last: string | undefined,
): TopicRange[] {
  return last === undefined ? later : [[after(last), end], ...later];
}
