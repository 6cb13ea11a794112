/**
 * Counts the stored bytes, to enforce the size limit `max_bytes`. File sizes cannot be used,
 * because PostgreSQL's files do not shrink when rows are deleted. Triggers add up the row sizes
 * instead. The triggers exist only while a limit is configured.
 *
 * The table `saguin_usage` holds each table's size at broker startup, plus later changes by other
 * database users. The table `saguin_growth` holds the broker's own changes since startup.
 */
import { current, updateCurrent } from "./generations.ts";
import { TABLES, THIS_SCHEMA } from "../schema/schema.ts";
import { demand, Raised, rowsOf, type Runner, type Statement } from "../client/statement.ts";

/**
 * The approximate overhead of a row in bytes: its header, its numeric columns and its index entry.
 */
const ROW_BYTES = 96;

/** What a record counts beyond its size. Its channel and its client id are counted too. */
export const RECORD_BYTES = ROW_BYTES + 24;

/**
 * The name of a PostgreSQL session setting that is `on` only for the broker's write connection.
 * Triggers use it to tell the broker's writes from those of other users.
 */
export const IS_WRITER = "saguin.is_writer";

/**
 * Returns SQL for the number of bytes that the broker's writes have added to a table since startup.
 * If `table` is an empty string, the SQL gives the total for all tables.
 */
function grown(table: string): string {
  return `coalesce(${current("saguin_growth", `name = '${table}'`, "bytes")}, 0)`;
}

export const USED = `SELECT coalesce(sum(bytes), 0)::bigint + ${grown("")} FROM saguin_usage`;

/**
 * SQL for the size of the schema's tables on disk. For a table that is locked exclusively, it uses
 * PostgreSQL's size estimate, because an exact measurement would wait for the lock.
 */
export const ON_DISK = `SELECT sum(CASE WHEN oid IN (SELECT coalesce(indrelid, relation)
      FROM pg_locks LEFT JOIN pg_index ON indexrelid = relation WHERE mode = 'AccessExclusiveLock')
    THEN relpages::bigint * current_setting('block_size')::int
    ELSE pg_total_relation_size(oid) END)::bigint FROM pg_class
  WHERE relnamespace = ${THIS_SCHEMA} AND relkind = 'r'`;

export function within(bytes: number): Statement {
  return demand(Raised.Full, "no room left", `(${USED}) <= $1`, bytes);
}

const EVENTS = {
  INSERT: "REFERENCING NEW TABLE AS came",
  UPDATE: "REFERENCING NEW TABLE AS came OLD TABLE AS went",
  DELETE: "REFERENCING OLD TABLE AS went",
  TRUNCATE: "",
};

/**
 * SQL that lists the schema's tables. Each result row has:
 *
 * - the table's name
 * - its text and binary columns
 * - the trigger function that counts its bytes, if any
 * - whether that function is SECURITY DEFINER. If not, it is outdated.
 */
const COUNTERS = `SELECT relname, ARRAY(SELECT quote_ident(attname) FROM pg_attribute
      WHERE attrelid = c.oid AND attnum > 0 AND atttypid IN ('text'::regtype, 'bytea'::regtype) ORDER BY attnum),
    quote_ident(proname), prosecdef
  FROM pg_class c LEFT JOIN pg_trigger ON tgrelid = c.oid AND tgname = 'saguin_insert'
    LEFT JOIN pg_proc p ON p.oid = tgfoid
  WHERE relnamespace = ${THIS_SCHEMA} AND relkind IN ('r', 'p')`;

/**
 * SQL that compacts the counters of stored bytes. The size of each data table is spread over
 * several rows in `saguin_usage` and `saguin_growth`. The SQL empties these two tables. For each
 * data table named in `$1`, it then inserts one row with the total into `saguin_usage`.
 */
const MERGE = `WITH was AS (DELETE FROM saguin_usage RETURNING name, bytes),
    grown AS (DELETE FROM saguin_growth RETURNING name, bytes)
  INSERT INTO saguin_usage SELECT name, 0, sum(bytes) FROM (TABLE was UNION ALL TABLE grown) AS counts
  WHERE name = ANY($1) GROUP BY name`;

/**
 * Returns the SQL that installs the triggers for counting stored bytes. The triggers cover the
 * broker's own tables and the tables in `ingest`. If the storage has no size limit (`bounded` is
 * false), the SQL removes the triggers instead.
 */
export async function countUsage(
  runner: Runner,
  bounded: boolean,
  ingest: readonly string[],
): Promise<Statement[]> {
  const own = Object.keys(TABLES).filter((name) =>
    name !== "channels" && name !== "saguin_segments"
  );
  const wanted = bounded ? [...own, ...ingest] : [];
  const kept: string[] = [];
  const changes: string[] = [];
  const found = await rowsOf(runner, COUNTERS);
  // The caller creates a missing ingest table before it runs the statements.
  const missing = wanted.filter((name) => !found.some(([table]) => table === name));
  for (
    const [table, columns, installed, isCurrent] of [
      ...found,
      ...missing.map((name) => [name, [], null]),
    ]
  ) {
    const texts = own.includes(table) ? columns : ["_topic", "_message_id", "doc::text"];
    if (!wanted.includes(table)) {
      if (installed !== null) changes.push(`DROP FUNCTION ${installed} CASCADE`);
    } else if (installed === null) changes.push(...installCounter(table, texts));
    else {
      kept.push(table);
      if (!isCurrent) changes.push(...defineCounter(table, installed, texts));
    }
  }
  if (!bounded && changes.length === 0) return [];
  return [
    [MERGE, kept],
    ["INSERT INTO saguin_growth SELECT unnest($1::text[])", ["", ...wanted]],
    ...changes.map((text): Statement => [text]),
  ];
}

interface CounterChange {
  /** The name of the table's trigger function, if it has one. */
  readonly name?: string;
  /** These replace the function unless it counts the column already. They take its owner. */
  readonly redefine: Statement[];
  readonly recount: Statement[];
}

/** Returns the SQL that makes a table's trigger, if it has one, count a further text column. */
export async function countNewColumn(
  runner: Runner,
  table: string,
  column: string,
): Promise<CounterChange> {
  const [[, columns, name]] = await rowsOf(runner, `${COUNTERS} AND relname = $1`, table);
  if (name === null) return { redefine: [], recount: [] };
  const source = "SELECT prosrc FROM pg_proc WHERE oid = $1::text::regproc";
  const [[body]] = await rowsOf(runner, source, name);
  const texts = [...new Set([...columns, column])];
  const bytes = `${bytesOf(table, texts)} - ${grown(table)}`;
  return {
    name,
    redefine: body.includes(column) ? [] : defineCounter(table, name, texts).map((text) => [text]),
    // The column may have had values before the function counted them.
    recount: [
      ["DELETE FROM saguin_usage WHERE name = $1", table],
      [`INSERT INTO saguin_usage VALUES ($1, 0, ${bytes})`, table],
    ],
  };
}

function bytesOf(rows: string, texts: readonly string[]): string {
  const row = [ROW_BYTES, ...texts.map((text) => `coalesce(octet_length(${text}), 0)`)].join(" + ");
  return `(SELECT coalesce(sum(${row}), 0) FROM ${rows})`;
}

function installCounter(table: string, texts: readonly string[]): string[] {
  // The name is random, because a restore changes OIDs and a user may rename the table.
  const name = `saguin_count_${crypto.randomUUID().replaceAll("-", "")}`;
  return [
    ...defineCounter(table, name, texts),
    ...Object.entries(EVENTS).map(([event, rows]) =>
      `CREATE TRIGGER saguin_${event} AFTER ${event} ON "${table}" ${rows} EXECUTE FUNCTION ${name}()`
    ),
    `INSERT INTO saguin_usage VALUES ('${table}', 0, ${bytesOf(`"${table}"`, texts)})`,
  ];
}

/**
 * The function runs with the broker's privileges, so other database users need no access to the
 * tables that store the sizes. Those users may not attach the function to their own tables. The
 * function looks up its schema at run time, so the schema can be renamed.
 */
function defineCounter(table: string, name: string, texts: readonly string[]): string[] {
  const grow = (row: string) =>
    updateCurrent("saguin_growth", `name = '${row}'`, "bytes = bytes + growth");
  return [
    `CREATE OR REPLACE FUNCTION ${name}() RETURNS trigger LANGUAGE plpgsql
    SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    DECLARE
      growth bigint = 0;
      path text = set_config('search_path', quote_ident(TG_TABLE_SCHEMA) || ', pg_temp', true);
    BEGIN
      IF TG_OP = 'TRUNCATE' THEN
        DELETE FROM saguin_usage WHERE name = '${table}';
        INSERT INTO saguin_usage VALUES ('${table}', 0, -${grown(table)});
      END IF;
      IF TG_OP IN ('INSERT', 'UPDATE') THEN growth = ${bytesOf("came", texts)}; END IF;
      IF TG_OP IN ('DELETE', 'UPDATE') THEN growth = growth - ${bytesOf("went", texts)}; END IF;
      IF growth = 0 THEN RETURN NULL; END IF;
      IF current_setting('${IS_WRITER}', true) = 'on' THEN
        ${grow(table)};
        IF FOUND THEN ${grow("")}; RETURN NULL; END IF;
      END IF;
      INSERT INTO saguin_usage AS u VALUES ('${table}', pg_backend_pid(), growth)
      ON CONFLICT (name, session) DO UPDATE SET bytes = u.bytes + growth;
      RETURN NULL;
    END $$`,
    `REVOKE ALL ON FUNCTION ${name} FROM PUBLIC`,
  ];
}
