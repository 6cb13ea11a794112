/** Repairs or removes the rows that depend on lost ones, so that the broker can start. */
import { quoted, timeIndex, topicIndex } from "../../config/ingest/names.ts";
import { AMQP_FAULTS } from "../check/amqp_tables.ts";
import { TABLES } from "../check/check_database.ts";
import { FAULT, type Fault, faultSql, IN_LOG, none } from "../check/faults.ts";
import { columnsOf, isIngestTable, ROW_FAULTS } from "../check/ingest_tables.ts";
import { BROADCAST_LOG } from "../contract.ts";
import {
  defineSessionTests,
  FAILED_FILTER,
  FAILED_WILL,
  nameOfWill,
} from "../sqlite/checksums/sessions.ts";
import { isInSchema } from "../sqlite/tables/index_list.ts";
import { hasTable } from "../sqlite/workers/upgrade.ts";
import { BUCKET } from "../tables/figures.ts";
import { RangeReader } from "./key_ranges.ts";
import { WILD_OFFSET } from "./sound_rows.ts";
import { MISSING, namesOf, type Salvaging } from "./table_copy.ts";

const noChannel = (condition: string) => none(`channels WHERE name = t.channel AND ${condition}`);

/** A removal comes before those that it makes necessary. */
const ORPHANS: readonly Fault[] = [
  FAULT.channelOfNoType,
  ...Object.entries(TABLES).map(([kind, table]): Fault => [table, noChannel(`kind = '${kind}'`)]),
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
  const { target, losses } = salvaging;
  const remove = ([table, condition]: Fault) => {
    if (!hasTable(target, table)) return 0;
    const { changes } = target.prepare(`DELETE FROM ${quoted(table)} AS t WHERE ${condition}`)
      .run();
    losses.addRows(table, Number(changes));
    return changes;
  };
  defineSessionTests(target);
  removeFailedWills(salvaging);
  ORPHANS.forEach(remove);
  for (const table of tables.filter((table) => isIngestTable(target, table))) {
    remove([table, ROW_FAULTS.map(([, where]) => where).join(" OR ")]);
  }
  const references = tables.flatMap((table) => brokenReferences(salvaging, table));
  while (references.some(remove));
  // A session that has lost its cursor gets messages twice rather than never.
  const floor = `(SELECT floor FROM channels WHERE name = '${BROADCAST_LOG}')`;
  const cursor = `'${BROADCAST_LOG}', 'mqtt:' || client, ${floor}, expiry, away_since`;
  const into = "positions (channel, reader, offset, expiry, last_seen)";
  target.prepare(`INSERT INTO ${into} ${faultSql(FAULT.sessionWithoutCursor, cursor)}`).run();
}

function removeFailedWills({ target, losses }: Salvaging): void {
  const clients = namesOf(
    target,
    `UPDATE sessions SET will = NULL, will_due = 0 WHERE ${
      FAILED_WILL[1]
    } RETURNING client AS name`,
  );
  for (const client of clients) losses.notes.push(`table sessions: lost ${nameOfWill(client)}`);
}

function brokenReferences({ target }: Salvaging, table: string): Fault[] {
  const columns = target.prepare("SELECT * FROM pragma_foreign_key_list(?)")
    .all(table) as { id: number; table: string; from: string; to: string | null }[];
  return Array.from(Map.groupBy(columns, ({ id }) => id).values(), (key) => {
    const parent = key[0].table;
    const select = "SELECT name FROM pragma_table_info(?) WHERE pk ORDER BY pk";
    const ours = key.map(({ from }) => `t.${quoted(from)}`);
    const isSet = `(${ours}) = (${ours})`;
    if (!hasTable(target, parent)) return [table, isSet];
    const theirs = key.map(({ to }, i) => quoted(to ?? namesOf(target, select, parent)[i]));
    return [table, `${isSet} AND ${none(`${quoted(parent)} AS p WHERE (${theirs}) = (${ours})`)}`];
  });
}

/** Keeps tables from giving out an `_id` again, which rollups and readers would skip. */
export function raiseSequences({ file, target, losses }: Salvaging): void {
  if (!hasTable(target, "sqlite_sequence")) return;
  const insert = target.prepare("INSERT INTO sqlite_sequence VALUES (?, ?)");
  const rows = { from: "sqlite_sequence", key: ["rowid"], rest: ["name", "seq"] };
  const whole = new RangeReader(file.database, rows, ([, name, last]) => {
    if (typeof name !== "string" || typeof last !== "bigint") return false;
    insert.run(name, last);
    return true;
  }).readAll();
  if (!whole) losses.unsure.add("sqlite_sequence");
  const marks = [`SELECT of, max(id) FROM ${MISSING} WHERE id < ${WILD_OFFSET} GROUP BY of`];
  if (hasTable(target, "saguin_rollups")) {
    marks.push("SELECT definition ->> 'of', up_to FROM saguin_rollups");
  }
  target.prepare(
    `WITH marks(of, id) AS (${marks.join(" UNION ALL ")}) INSERT INTO sqlite_sequence ` +
      `SELECT of, id FROM marks JOIN sqlite_schema ON name = of WHERE ${!whole} AND sql LIKE '%AUTOINCREMENT%'`,
  ).run();
  target.prepare(
    "DELETE FROM sqlite_sequence WHERE rowid NOT IN " +
      "(SELECT id FROM (SELECT rowid AS id, max(seq) FROM sqlite_sequence GROUP BY name))",
  ).run();
}

/** Nothing tells which rows a rollup without its state has counted, and it would stop the start. */
export function setRollupsAside({ target, losses }: Salvaging, tables: readonly string[]): void {
  const known = hasTable(target, "saguin_rollups")
    ? namesOf(target, "SELECT lower(name) AS name FROM saguin_rollups")
    : [];
  for (const table of tables.filter((table) => !known.includes(table.toLowerCase()))) {
    const [id, bucket] = columnsOf(target, table);
    if (id !== "_id" || bucket !== BUCKET) continue;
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
