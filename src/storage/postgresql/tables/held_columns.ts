/** Gives rollups their columns for the mean over time. A rollup also works without them. */
import { quoted } from "../../../config/ingest/names.ts";
import type { IngestTable } from "../../../config/ingest/table.ts";
import { errorText, type Log } from "../../../platform/log/log.ts";
import { heldColumn, WITHOUT_HELD } from "../../tables/held.ts";
import { lackingHeld } from "../../tables/rollup_definition.ts";
import { sqlState } from "../client/connection.ts";
import { GatheringRunner } from "../client/gathering.ts";
import { rowsOf, type Runner, type Statement } from "../client/statement.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";
import { isLockTimeout } from "./locks.ts";

/** All writes wait while the change waits for its lock, which a dump holds until it ends. */
const LIMIT_WAIT: Statement = ["SELECT set_config('lock_timeout', '500', true)"];

const COLUMNS = `SELECT attname::text FROM pg_attribute
  WHERE attrelid = to_regclass(quote_ident($1)) AND NOT attisdropped`;

/** This comment tells the broker's column from a user's. Stored columns have it, so it cannot change. */
const MARK = "'saguin: the mean over time'";

export const OWN_HELD_COLUMNS = `${COLUMNS} AND col_description(attrelid, attnum) = ${MARK}`;

export function markHeld(rollup: string, values: readonly string[]): Statement[] {
  return values.map((value) => [
    `COMMENT ON COLUMN ${quoted(rollup)}.${quoted(heldColumn(value))} IS ${MARK}`,
  ]);
}

const PUBLISHED = "SELECT tablename FROM pg_publication_tables WHERE schemaname = current_schema()";

/** Objects with lower ids belong to the server. */
const FIRST_USER_OID = 16_384;

const USER_FUNCTIONS =
  `FROM pg_proc WHERE oid >= ${FIRST_USER_OID} AND NOT starts_with(proname, 'saguin_')
  AND oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_proc'::regclass AND deptype = 'e')`;

/**
 * The text of a trigger names its table, and that of a function includes its types. A function with
 * EXECUTE may build any name. So a trigger that has one counts, and so does any trigger on the broker's
 * tables that could call one, since it would stop ingest.
 */
const NAMING = String.raw`SELECT object FROM (
    SELECT 'trigger ' || tgname,
      CASE WHEN prosrc ~* '\mexecute\M' OR (starts_with(relname, 'saguin_')
          OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = tgrelid AND attname = '_id'))
        AND EXISTS (SELECT ${USER_FUNCTIONS} AND prosrc ~* '\mexecute\M')
      THEN $1::text ELSE pg_get_triggerdef(t.oid) END
    FROM pg_trigger t JOIN pg_class ON pg_class.oid = tgrelid JOIN pg_proc ON pg_proc.oid = tgfoid
    WHERE NOT tgisinternal AND NOT starts_with(tgname, 'saguin_')
      AND relnamespace = to_regnamespace(quote_ident(current_schema()))
    UNION ALL
    SELECT 'function ' || proname,
      concat_ws(' ', prosrc, pg_get_function_arguments(oid), pg_get_function_result(oid))
    ${USER_FUNCTIONS}
  ) AS found (object, text) WHERE text ~* ('\m' || $1::text || '\M') ORDER BY 1 LIMIT 1`;

/**
 * Returns a user's function or trigger that names a rollup, such as "function copy". The server
 * compiles a function only as it runs, so nobody can tell whether further columns would break it.
 */
export async function whatNames(runner: Runner, rollup: string): Promise<string | undefined> {
  return (await rowsOf(runner, NAMING, rollup))[0]?.[0];
}

async function addition(runner: Runner, rollup: string): Promise<Statement[] | undefined> {
  const stored = `SELECT definition, ARRAY(${COLUMNS}) FROM saguin_rollups WHERE name = $1`;
  const [[definition, columns]] = await rowsOf(runner, stored, rollup);
  const values = lackingHeld(definition, columns);
  if (values.length === 0) return;
  const added = values.map((value) => `ADD COLUMN ${quoted(heldColumn(value))} float8`);
  return [[`ALTER TABLE ${quoted(rollup)} ${added.join(", ")}`], ...markHeld(rollup, values)];
}

export async function addHeldColumns(
  transactions: PostgresqlTransactions,
  tables: readonly IngestTable[],
  { name: provider, log }: { readonly name: string; readonly log: Log },
): Promise<void> {
  const reads = new GatheringRunner(transactions);
  const rollups = tables.flatMap(({ rollups = [] }) => rollups.map(({ name }) => name));
  const additions = await Promise.all(rollups.map((name) => addition(reads, name)));
  if (!additions.some(Boolean)) return;
  const published = (await rowsOf(transactions, PUBLISHED)).flat();
  const users = await Promise.all(rollups.map((name, i) => additions[i] && whatNames(reads, name)));
  const obstacleOf = (i: number) => {
    if (published.includes(rollups[i])) return "a logical replica would stop at it";
    return users[i] && `the ${users[i]} might fail with them`;
  };
  // A dump locks all tables, and the start must not wait for each.
  let lock: string | undefined;
  for (const [i, statements] of additions.entries()) {
    if (statements === undefined) continue;
    let error = obstacleOf(i) ?? lock;
    try {
      if (error === undefined) await transactions.send([LIMIT_WAIT, ...statements], []);
    } catch (refusal) {
      if (sqlState(refusal) === undefined) throw refusal;
      error = errorText(refusal);
      if (isLockTimeout(refusal)) lock = error;
    }
    if (error === undefined) continue;
    log.warn(WITHOUT_HELD, { provider, table: rollups[i], error, sql: statements.join("; ") });
  }
}
