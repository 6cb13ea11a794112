import { documentView, quoted } from "../../../config/ingest/names.ts";
import { rowsOf, type Runner, type Statement } from "../client/statement.ts";
import type { Plan } from "../writes/plan.ts";
import { tableBehind } from "./wide_rollup.ts";

/** Drops a table that is not open. The server refuses if a user's object depends on it. */
export async function dropTable(
  runner: Runner,
  table: string,
  rollups: readonly string[],
): Promise<Plan> {
  const statements: Statement[] = [[`DROP VIEW IF EXISTS ${quoted(documentView(table))}`]];
  for (const name of rollups) {
    const [[isWide]] = await rowsOf(
      runner,
      "SELECT relkind = 'v' FROM pg_class WHERE oid = to_regclass(quote_ident($1))",
      name,
    );
    const stored = quoted(isWide ? tableBehind(name) : name);
    if (isWide) statements.push([`DROP VIEW ${quoted(name)}`], [`DROP FUNCTION ${stored}`]);
    statements.push([`DROP TABLE ${stored}`]);
  }
  statements.push(
    [`DROP TABLE ${quoted(table)}`],
    ["DELETE FROM saguin_columns WHERE of_table = $1", table],
    ["DELETE FROM saguin_rollups WHERE name = ANY($1)", rollups],
  );
  return { statements, value: () => true };
}
