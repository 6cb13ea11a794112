/** Repairs or removes the rows that depend on lost ones, so that the broker can start. */
import { quoted, timeIndex, topicIndex } from "../../../config/ingest/names.ts";
import { TABLE_OF_KIND } from "../../database/columns/message_fields.ts";
import { AMQP_FAULTS } from "../check/amqp_tables.ts";
import { FAULT, type Fault, faultSql, IN_LOG, none } from "../check/faults.ts";
import { columnsOf, isIngestTable, ROW_FAULTS } from "../check/ingest_tables.ts";
import { BROADCAST_LOG } from "../../contract.ts";
import {
  defineSessionTests,
  FAILED_FILTER,
  FAILED_WILL,
  nameOfWill,
} from "../../sqlite/checksums/session_checksums.ts";
import { isInSchema } from "../../sqlite/tables/index_list.ts";
import { hasTable } from "../../sqlite/workers/schema/upgrade.ts";
import { BUCKET } from "../../tables/figures.ts";
import { namesOf, type Salvaging } from "./table_copy.ts";

const noChannel = (condition: string) => none(`channels WHERE name = t.channel AND ${condition}`);

/** A removal comes before those that it makes necessary. */
const ORPHANS: readonly Fault[] = [
  FAULT.channelOfNoType,
  ...Object.entries(TABLE_OF_KIND).map((
    [kind, table],
  ): Fault => [table, noChannel(`kind = '${kind}'`)]),
  ["queue_items", "(attempts > 0, attempts > 0) <> (first_delivered > 0, last_delivered > 0)"],
  ["held_publishes", noChannel("true")],
  ["positions", noChannel("kind = 'append' AND saguin_end_of(t.offset, beyond) <= next")],
  ["positions", "beyond IS NOT NULL AND saguin_end_of(offset, beyond) = offset"],
  FAULT.cursorOfNoSession,
  FAULT.inFlightOfNoSession,
  [
    "session_inflight",
    `qos = 0 OR share_group IS NULL AND NOT ` +
    none(`records WHERE ${IN_LOG} AND offset = t.offset`) +
    ` AND offset < (SELECT offset FROM positions WHERE ${IN_LOG} AND reader = 'mqtt:' || t.client)`,
  ],
  FAULT.subscriptionOfNoSession,
  FAILED_FILTER,
  FAULT.groupWithoutMember,
  ["share_returned", none("share_groups WHERE name = share_group")],
  ["saguin_rollups", "NOT json_valid(definition) OR typeof(up_to) <> 'integer'"],
  ...AMQP_FAULTS,
];

export function removeOrphans(salvaging: Salvaging, tables: readonly string[]): void {
  const { target } = salvaging;
  defineSessionTests(target);
  removeFailedWills(salvaging);
  for (const orphans of ORPHANS) removeRows(salvaging, orphans);
  const isFaultyRow = ROW_FAULTS.map(([, where]) => where).join(" OR ");
  for (const table of tables.filter((table) => isIngestTable(target, table))) {
    removeRows(salvaging, [table, isFaultyRow]);
  }
  removeBrokenReferences(salvaging, tables);
  replaceLostCursors(salvaging);
}

/** Counts the rows as lost, and returns their number. */
function removeRows({ target, losses }: Salvaging, [table, condition]: Fault): number {
  if (!hasTable(target, table)) return 0;
  const { changes } = target.prepare(`DELETE FROM ${quoted(table)} AS t WHERE ${condition}`).run();
  losses.addRows(table, Number(changes));
  return Number(changes);
}

/** A removed row may be the parent of others, so the search begins again after each removal. */
function removeBrokenReferences(salvaging: Salvaging, tables: readonly string[]): void {
  const references = tables.flatMap((table) => brokenReferences(salvaging, table));
  let next = 0;
  while (next < references.length) {
    const removed = removeRows(salvaging, references[next]);
    next = removed > 0 ? 0 : next + 1;
  }
}

/** A session that has lost its cursor gets messages twice rather than never. */
function replaceLostCursors({ target }: Salvaging): void {
  const floor = `(SELECT floor FROM channels WHERE name = '${BROADCAST_LOG}')`;
  const cursor = `'${BROADCAST_LOG}', 'mqtt:' || client, ${floor}, expiry, away_since`;
  const into = "positions (channel, reader, offset, expiry, last_seen)";
  target.prepare(`INSERT INTO ${into} ${faultSql(FAULT.sessionWithoutCursor, cursor)}`).run();
}

function removeFailedWills({ target, losses }: Salvaging): void {
  const [, isFailed] = FAILED_WILL;
  const clients = namesOf(
    target,
    `UPDATE sessions SET will = NULL, will_due = 0 WHERE ${isFailed} RETURNING client AS name`,
  );
  for (const client of clients) losses.notes.push(`table sessions: lost ${nameOfWill(client)}`);
}

/** Returns, for each foreign key of `table`, the rows whose parent is missing. */
function brokenReferences({ target }: Salvaging, table: string): Fault[] {
  const columns = target.prepare("SELECT * FROM pragma_foreign_key_list(?)")
    .all(table) as { id: number; table: string; from: string; to: string | null }[];
  return Array.from(Map.groupBy(columns, ({ id }) => id).values(), (key) => {
    const parent = key[0].table;
    const select = "SELECT name FROM pragma_table_info(?) WHERE pk ORDER BY pk";
    const ours = key.map(({ from }) => `t.${quoted(from)}`);
    // A key with a NULL does not equal itself, and needs no parent.
    const isSet = `(${ours}) = (${ours})`;
    if (!hasTable(target, parent)) return [table, isSet];
    // A foreign key that names no columns refers to the primary key.
    const theirs = key.map(({ to }, i) => quoted(to ?? namesOf(target, select, parent)[i]));
    return [table, `${isSet} AND ${none(`${quoted(parent)} AS p WHERE (${theirs}) = (${ours})`)}`];
  });
}

/** Nothing tells which rows a rollup without its state has counted, and it would stop the start. */
export function setRollupsAside({ target, losses }: Salvaging, tables: readonly string[]): void {
  const known = hasTable(target, "saguin_rollups")
    ? namesOf(target, "SELECT lower(name) AS name FROM saguin_rollups")
    : [];
  for (const table of tables.filter((table) => !known.includes(table.toLowerCase()))) {
    const [first, second] = columnsOf(target, table);
    const isRollup = first === "_id" && second === BUCKET;
    if (!isRollup) continue;
    let aside = `${table}_salvaged`;
    while (isInSchema(target, aside)) aside += "_";
    for (const index of [timeIndex(table), topicIndex(table)]) {
      target.prepare(`DROP INDEX IF EXISTS ${quoted(index)}`).run();
    }
    target.prepare(`ALTER TABLE ${quoted(table)} RENAME TO ${quoted(aside)}`).run();
    losses.notes.push(
      `rollup ${table}: its state is lost, so it is computed anew; its rows are in table ${aside}`,
    );
  }
}
