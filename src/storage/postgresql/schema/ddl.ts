/** Builds statements that change a schema. Each says what it changes, so that a dry run can check it. */
import { quoted } from "../../../config/ingest/names.ts";
import type { Statement } from "../client/statement.ts";

/** Begins each line of an error's message that is a statement for the user to run. */
export const STATEMENT_LINE = "\n    ";

interface DdlChange {
  readonly verb: "CREATE" | "ALTER" | "DROP";
  readonly kind: "TABLE" | "VIEW" | "INDEX";
  readonly name: string;
  /** The column that is dropped. */
  readonly column?: string;
}

export type DdlStatement = Statement & Partial<DdlChange>;

export function ddl(
  verb: DdlChange["verb"],
  kind: DdlChange["kind"],
  name: string,
  rest = "",
): DdlStatement {
  return Object.assign([`${verb} ${kind} ${quoted(name)} ${rest}`] as const, { verb, kind, name });
}

export function dropColumn(table: string, column: string): DdlStatement {
  return Object.assign(ddl("ALTER", "TABLE", table, `DROP COLUMN IF EXISTS ${quoted(column)}`), {
    column,
  });
}
