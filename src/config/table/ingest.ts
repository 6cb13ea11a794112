/** The configuration keys of ingest, which copies messages into SQL tables. */
import { widthFault, zoneFault } from "../../platform/time/buckets.ts";
import { pathFault } from "../ingest/items.ts";
import { eachFault } from "../values/each_path.ts";
import { DEFAULT_PERIOD } from "./channels.ts";
import type { Key } from "./key.ts";
import {
  filter,
  flag,
  milliseconds,
  optionalBlock,
  provider,
  seconds,
  text,
  word,
} from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

export const INGEST_KEYS = [
  {
    path: "ingest",
    kind: optionalBlock,
    doc: "Copies messages into [SQL tables](sql.md).",
  },
  {
    path: "ingest.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "The database of the tables: sqlite or postgresql.",
  },
  {
    path: "ingest.include_amqp",
    kind: flag,
    default: "false",
    doc: "Whether AMQP messages that cross to MQTT topics are copied too.",
  },
  {
    path: "ingest.routes",
    kind: { of: "rows", short: routeInShort },
    required: true,
    doc: "What goes into which table. A route can also be one string, `FILTER:TABLE`.",
  },
  {
    path: "ingest.routes.filter",
    kind: filter,
    required: true,
    doc: "The topics to copy.",
  },
  {
    path: "ingest.routes.table",
    kind: text,
    required: true,
    doc: "The table's name.",
  },
  {
    path: "ingest.routes.retention_period",
    kind: seconds("1s", undefined, "keep everything"),
    default: DEFAULT_PERIOD,
    doc: "The age at which rows are deleted.",
  },
  {
    path: "ingest.routes.payload",
    kind: word(
      "a kind of payload",
      "json",
      "text",
      "binary",
      "cbor",
      "sparkplug",
      "senml",
      "influx",
    ),
    default: "json",
    doc: "The format of the payloads, which are converted to JSON.",
  },
  {
    path: "ingest.routes.each",
    kind: { of: "text", fault: eachFault },
    doc: "The path of an array whose items each become a row, or `$` if the payload is the " +
      "array. A message whose array is empty or missing becomes one row.",
  },
  {
    path: "ingest.routes.valid_if",
    kind: { of: "pairs", fault: pathFault, isPublic: () => true },
    doc: "JSON keys with the values that they have in a good reading, such as `{q: true}`. " +
      "Other rows get [NULL for their values](sql.md#readings-of-bad-quality).",
  },
  {
    path: "ingest.routes.received_at",
    kind: word("a broker", "here", "origin"),
    default: "here",
    doc: "Whether `_received_at` of a message that another saguin broker bridged is its arrival " +
      "here or at the first broker.",
  },
  {
    path: "ingest.routes.qos0_commit_interval",
    kind: milliseconds("1s", "1m", "no wait"),
    default: "none",
    doc: "How long QoS 0 rows and the table's rollups may wait for a commit.",
  },
  {
    path: "ingest.routes.columns",
    kind: { of: "columns" },
    doc: "The JSON keys that become columns. Write a nested key with dots, such as `pos.lat`.",
  },
  {
    path: "ingest.routes.levels",
    kind: { of: "levels" },
    doc: "The topic levels that become TEXT columns. `{site: 2}` stores the second level in " +
      "`site`.",
  },
  {
    path: "ingest.routes.index",
    kind: { of: "indexes" },
    doc: "The table's indexes.",
  },
  {
    path: "ingest.routes.unique",
    kind: { of: "texts" },
    doc: "A row is not inserted if a stored one has the same values in all these columns.",
  },
  {
    path: "ingest.routes.rollups",
    kind: { of: "rows" },
    doc: "Tables with aggregates for each time bucket, which the broker keeps up to date.",
  },
  {
    path: "ingest.routes.rollups.table",
    kind: text,
    required: true,
    doc: "The rollup's name.",
  },
  {
    path: "ingest.routes.rollups.every",
    kind: { of: "text", fault: widthFault },
    default: "1h",
    doc: "The length of a time bucket, such as `15m`, `1h`, `1d`, `1w` or `1mo`.",
  },
  {
    path: "ingest.routes.rollups.time_zone",
    kind: { of: "text", fault: zoneFault },
    default: "UTC",
    doc: "The time zone in which buckets, such as days, begin.",
  },
  {
    path: "ingest.routes.rollups.time",
    kind: text,
    default: { says: "the first TIMESTAMP column, or _received_at" },
    doc: "The column that decides a row's bucket.",
  },
  {
    path: "ingest.routes.rollups.by",
    kind: { of: "texts" },
    doc: "The columns to group by.",
  },
  {
    path: "ingest.routes.rollups.values",
    kind: { of: "texts" },
    required: true,
    doc: "The numeric columns to aggregate.",
  },
  {
    path: "ingest.routes.rollups.retention_period",
    kind: seconds("1s", undefined, "keep everything"),
    default: "none",
    doc: "How long a bucket is kept after its end.",
  },
] as const satisfies readonly Key[];

/** Splits at the last colon, because a topic may contain colons. */
function routeInShort(route: string): readonly (readonly [key: string, text: string])[] {
  const colon = route.lastIndexOf(":");
  if (colon < 0) return [["filter", route.trim()]];
  return [["filter", route.slice(0, colon).trim()], ["table", route.slice(colon + 1).trim()]];
}
