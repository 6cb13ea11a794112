/**
 * Tells a source with data from one that has only the broker's notes about itself. The second is most
 * likely the wrong source, and its copy would keep the right one out of the destination. Notes are
 * moved together with any data.
 */
import { quoted } from "../../../config/ingest/names.ts";
import { BROADCAST_LOG, type ChannelImage, RETAINED, type StorageImage } from "../../contract.ts";
import {
  ALERT_NOTES,
  EDITS_NOTES,
  IMPORTED_LINE_NOTES,
  OPERATIONS_NOTES,
  PACKET_ID_NOTES,
  READER_NOTES,
  TABLE_WILL_NOTES,
  TOKEN_KEY_NOTES,
  UNDATED_ROW_NOTES,
} from "../../notes/rows.ts";
import { FIRST_OFFSET } from "../../record.ts";
import { DELETED_TIMES } from "../../notes/deleted_times.ts";
import { BRIDGE_PREFIX, isBridgeReader } from "../../sessions/readers.ts";

/** Every store that is not listed here counts as data, so a forgotten one is never left behind. */
const OWN_STORES = [
  OPERATIONS_NOTES,
  ALERT_NOTES,
  EDITS_NOTES,
  PACKET_ID_NOTES,
  TOKEN_KEY_NOTES,
  "$saguin/bridges",
  "$saguin/rollups",
  "$saguin/imports",
  IMPORTED_LINE_NOTES,
  READER_NOTES,
  "$saguin/limits",
  "$saguin/undated",
  "$saguin/undated-deletions",
  DELETED_TIMES.store,
  UNDATED_ROW_NOTES,
  TABLE_WILL_NOTES,
  "$bridge/deletions",
  "$bridge/gateways",
  "$bridge/progress",
  "$bridge/receipts",
  "$bridge/reports",
];

/** In these stores, the broker's own values are those whose topics begin with one of these. */
const OWN_TOPICS = new Map([[RETAINED, ["$SYS/"]], ["$saguin/births", ["recalled/", "waits/"]]]);

/** The tables that only describe other tables. */
const OWN_TABLES = /^(meta$|sqlite_|saguin_(?!amqp_))/;

/** It may iterate the records of an internal store, so the lists must allow a second iteration. */
export function imageHasUserData({ channels, sessions, groups }: StorageImage): boolean {
  return sessions.length + groups.length > 0 || channels.some(channelHasUserData);
}

function channelHasUserData(channel: ChannelImage): boolean {
  const { name, next, records, jobs, positions, holds } = channel;
  // A bridge stores its position before the channel has had a message.
  if (holds.length > 0 || positions.some(({ reader }) => !isBridgeReader(reader))) {
    return true;
  }
  if (OWN_STORES.includes(name)) return false;
  const own = OWN_TOPICS.get(name);
  if (own !== undefined) {
    for (const { message } of records) {
      const isOwn = own.some((start) => message.topic.startsWith(start));
      if (!isOwn || message.bridge !== "") return true;
    }
    return false;
  }
  // An emptied channel still has its next offset, which its readers rely on.
  return records.length + jobs.length > 0 || next !== FIRST_OFFSET && name !== BROADCAST_LOG;
}

const listed = (names: readonly string[]) => names.map((name) => `'${name}'`).join(", ");
const notBeginning = (column: string, ...starts: string[]) =>
  starts.map((start) => `substr(${column}, 1, ${start.length}) <> '${start}'`).join(" AND ");

/** The same rules as above, for SQLite and PostgreSQL. In other tables, every row is data. */
const USER_ROWS = new Map([
  [
    "channels",
    `next <> ${FIRST_OFFSET} AND name NOT IN (${
      listed([...OWN_STORES, ...OWN_TOPICS.keys(), BROADCAST_LOG])
    })`,
  ],
  ["records", `channel NOT IN (${listed(OWN_STORES)})`],
  [
    "latest_values",
    [
      `channel NOT IN (${listed(OWN_STORES)})`,
      ...[...OWN_TOPICS].map(([name, own]) =>
        `(channel <> '${name}' OR ${notBeginning("topic", ...own)} OR bridge <> '')`
      ),
    ].join(" AND "),
  ],
  ["positions", notBeginning("reader", BRIDGE_PREFIX)],
]);

/** @param select returns the rows of a query */
export async function tablesHaveUserData(
  tables: readonly string[],
  select: (sql: string) => readonly unknown[] | Promise<readonly unknown[]>,
): Promise<boolean> {
  for (const table of tables.filter((name) => !OWN_TABLES.test(name))) {
    const where = USER_ROWS.get(table) ?? "true";
    if ((await select(`SELECT 1 FROM ${quoted(table)} WHERE ${where} LIMIT 1`)).length > 0) {
      return true;
    }
  }
  return false;
}
