/**
 * Measures how much storage counts against the configured size limit, `max_bytes`. PostgreSQL's
 * files do not shrink when rows are deleted, so triggers add up the row sizes instead. The triggers
 * exist only while a limit is configured.
 */
import { columnTypes, TABLES, THIS_SCHEMA } from "./schema.ts";
import { demand, Raised, rowsOf, type Runner, type Statement } from "./statement.ts";

/**
 * The approximate overhead of a row in bytes: its header, its numeric columns and its index entry.
 */
const ROW_BYTES = 96;

export const USED = "SELECT coalesce(sum(bytes), 0)::bigint FROM saguin_usage";

export const ON_DISK = `SELECT sum(pg_total_relation_size(oid))::bigint FROM pg_class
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
 * Returns the statements that install the triggers which count the stored bytes, on the broker's
 * own tables and the tables in `ingest`. If `bounded` is false, the storage has no size limit, and
 * the statements remove those triggers.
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
  const counted = await rowsOf(
    runner,
    `SELECT relname, tgfoid::regproc::text FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid
    WHERE relnamespace = ${THIS_SCHEMA} AND tgname = 'saguin_insert'`,
  );
  const kept = counted.map(([table]) => table).filter((table) => wanted.includes(table));
  const statements: Statement[] = [
    ...counted.filter(([table]) => !kept.includes(table)).map((
      [, counter],
    ): Statement => [`DROP FUNCTION ${counter} CASCADE`]),
    [
      `WITH was AS (DELETE FROM saguin_usage RETURNING *)
      INSERT INTO saguin_usage SELECT name, 0, sum(bytes) FROM was WHERE name = ANY($1) GROUP BY name`,
      kept,
    ],
  ];
  for (const table of wanted.filter((table) => !kept.includes(table))) {
    const texts = own.includes(table)
      ? [...await columnTypes(runner, table)].filter(([, type]) => /text|bytea/.test(type)).map((
        [name],
      ) => name)
      : ["_topic", "_message_id", "doc::text"];
    const [[oid]] = await rowsOf(runner, "SELECT quote_ident($1)::regclass::oid", table);
    statements.push(
      ...counter(table, `saguin_count_${oid}`, texts).map((text): Statement => [text]),
    );
  }
  return statements;
}

function counter(table: string, name: string, texts: readonly string[]): string[] {
  const row = [ROW_BYTES, ...texts.map((text) => `coalesce(octet_length(${text}), 0)`)].join(" + ");
  const sum = (rows: string) => `(SELECT coalesce(sum(${row}), 0) FROM ${rows})`;
  return [
    `CREATE OR REPLACE FUNCTION ${name}() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
    DECLARE growth bigint = 0;
    BEGIN
      IF TG_OP = 'TRUNCATE' THEN DELETE FROM saguin_usage WHERE name = '${table}'; END IF;
      IF TG_OP IN ('INSERT', 'UPDATE') THEN growth = ${sum("came")}; END IF;
      IF TG_OP IN ('DELETE', 'UPDATE') THEN growth = growth - ${sum("went")}; END IF;
      IF growth <> 0 THEN
        INSERT INTO saguin_usage AS u VALUES ('${table}', pg_backend_pid(), growth)
        ON CONFLICT (name, session) DO UPDATE SET bytes = u.bytes + growth;
      END IF;
      RETURN NULL;
    END $$`,
    ...Object.entries(EVENTS).map(([event, rows]) =>
      `CREATE TRIGGER saguin_${event} AFTER ${event} ON "${table}" ${rows} EXECUTE FUNCTION ${name}()`
    ),
    `INSERT INTO saguin_usage VALUES ('${table}', 0, ${sum(`"${table}"`)})`,
  ];
}
