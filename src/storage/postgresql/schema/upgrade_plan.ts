/**
 * Plans the upgrade of a schema, and says what the tables' owner must run if the broker's role may not.
 * It only reads the catalogue, so another broker may be using the schema.
 */
import { PROGRESS_COLUMN } from "../../database/columns/progress_column.ts";
import { countNewColumn } from "../bookkeeping/usage.ts";
import { Raised, rowsOf, type Runner, type Statement } from "../client/statement.ts";
import { type DdlStatement, STATEMENT_LINE } from "./ddl.ts";
import { columnTypes, holdersOf, Lock, SCHEMA_VERSION, stepsAfter, THIS_SCHEMA } from "./schema.ts";
import { ADD_PROGRESS_COLUMN } from "./schema_steps.ts";

interface RoleRights {
  /** This name and the schema's are quoted for SQL. */
  readonly name: string;
  readonly schema: string;
  readonly mayCreate: boolean;
  readonly maySetVersion: boolean;
  /** The tables and functions of the schema that the role does not own. */
  readonly foreign: readonly string[];
}

const ROLE = `SELECT quote_ident(current_user), quote_ident(current_schema()),
  has_schema_privilege(current_schema(), 'CREATE'), has_table_privilege('meta', 'UPDATE'),
  ARRAY(SELECT relname::text FROM pg_class WHERE relnamespace = ${THIS_SCHEMA} AND NOT pg_has_role(relowner, 'USAGE')
    UNION SELECT proname::text FROM pg_proc WHERE pronamespace = ${THIS_SCHEMA} AND NOT pg_has_role(proowner, 'USAGE'))`;

/** A running broker's writes wait behind a statement that waits for its lock. */
const OWNERS_LOCK_TIMEOUT = "2s";

/**
 * Returns the statements that bring the tables from `version` to the newest one, as one transaction.
 * @throws Error with the statements for the tables' owner, if the role lacks a right
 */
export async function planUpgrade(runner: Runner, version: number): Promise<Statement[]> {
  if (version === SCHEMA_VERSION) return [];
  const [[name, schema, mayCreate, maySetVersion, foreign]] = await rowsOf(runner, ROLE);
  const role: RoleRights = { name, schema, mayCreate, maySetVersion, foreign };
  // Even ADD COLUMN IF NOT EXISTS takes the table's owner.
  const hasColumn = (await columnTypes(runner, "positions")).has(PROGRESS_COLUMN);
  const counter = await countNewColumn(runner, "positions", PROGRESS_COLUMN);
  const mayCount = counter.redefine.length === 0 || mayCreate && !foreign.includes(counter.name);
  const mayAdd = mayCount && mayRun(role, ADD_PROGRESS_COLUMN);
  const mayReach2 = stepsAfter(version, 2).every((statement) => mayRun(role, statement));
  const owners = [
    ...mayReach2 ? [] : ownersStep2(role),
    ...hasColumn || mayAdd ? [] : [ADD_PROGRESS_COLUMN],
    ...mayCount ? [] : counter.redefine,
  ].map(([text]) => text);
  if (!maySetVersion) owners.push(`GRANT UPDATE ON meta TO ${name}`);
  if (owners.length > 0) throw refusal(role, version, owners, mayReach2);
  return [
    ...stepsAfter(version).filter((statement) => !hasColumn || statement !== ADD_PROGRESS_COLUMN),
    ...counter.redefine,
    ...counter.recount,
    ["UPDATE meta SET version = $1", SCHEMA_VERSION],
  ];
}

function mayRun({ mayCreate, foreign }: RoleRights, { verb, name }: DdlStatement): boolean {
  return verb === "CREATE" ? mayCreate : name === undefined || !foreign.includes(name);
}

/** A broker of schema version 1 cannot go on after this step, so it fails while one runs. */
function ownersStep2(role: RoleRights): Statement[] {
  const step: DdlStatement[] = stepsAfter(1, 2);
  const created = step.filter(({ verb, kind }) => verb === "CREATE" && kind === "TABLE");
  return [
    [`SELECT saguin_raise('${Raised.Refused}', 'stop the broker first') ${holdersOf(Lock.Owner)}`],
    ...step,
    [`GRANT ALL ON ${created.map(({ name }) => name).join(", ")} TO ${role.name}`],
    ["UPDATE meta SET version = 2"],
  ];
}

function refusal(
  role: RoleRights,
  version: number,
  owners: string[],
  brokerMayRun: boolean,
): Error {
  const lines = [
    "BEGIN",
    `SET LOCAL search_path = ${role.schema}`,
    `SET LOCAL lock_timeout = '${OWNERS_LOCK_TIMEOUT}'`,
    ...owners.map((text) => text.trim().replace(/\n\s*/g, " ")),
    "COMMIT",
  ];
  return new Error(
    `the role ${role.name} may not upgrade the schema from version ${version} to ${SCHEMA_VERSION}. ` +
      (brokerMayRun ? "The old broker can keep running while" : "Stop the old broker before") +
      " the owner of the tables, or a superuser, runs these statements:" +
      lines.map((line) => `${STATEMENT_LINE}${line};`).join(""),
  );
}
