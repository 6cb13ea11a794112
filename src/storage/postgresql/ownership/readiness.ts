/**
 * Prepares a standby broker while it waits, so that it can take over quickly and without errors.
 */
import type { StoreSpec } from "../../contract.ts";
import type { IngestTable } from "../../contract/ingest.ts";
import { type ConnectionOptions, PostgresqlConnection, type Target } from "../client/connection.ts";
import { GatheringRunner } from "../client/gathering.ts";
import { checkKinds } from "../schema/opening.ts";
import { TABLES, THIS_SCHEMA } from "../schema/schema.ts";
import { Raised, rowsOf, type Runner, type Statement } from "../client/statement.ts";
import { isLockTimeout, LIMIT_LOCK_WAITS } from "../tables/locks.ts";
import { changesOf, columnsToDrop } from "../tables/schema.ts";

/**
 * The number of database connections that a standby broker opens before it takes over: one for
 * writing and one for reading.
 */
const SPARES = 2;

const RIGHTS = `SELECT saguin_raise('${Raised.Refused}', format(
    'permission denied for table %s; the user needs every right on the schema and its tables', relname))
  FROM pg_class, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS needed
  WHERE relnamespace = ${THIS_SCHEMA} AND relname = ANY($1) AND NOT has_table_privilege(oid, needed)`;

export const CHECK_RIGHTS: Statement = [RIGHTS, [
  ...Object.keys(TABLES),
  "saguin_owner",
  "saguin_lease",
]];

/**
 * SQL that fails if the columns `$2` cannot be dropped from the table `$1` because a view or
 * another object depends on them. It ignores objects that PostgreSQL drops automatically with a
 * column.
 */
const DEPENDENTS = `SELECT saguin_raise('${Raised.Refused}', format(
    'a takeover could not drop or change column %s of table %s: %s depends on the column; drop that object, and create it again after the takeover',
    attname, attrelid::regclass, replace(pg_describe_object(classid, objid, objsubid), 'rule _RETURN on ', '')))
  FROM pg_attribute JOIN pg_depend
    ON refclassid = 'pg_class'::regclass AND refobjid = attrelid AND refobjsubid = attnum
  WHERE attrelid = to_regclass(quote_ident($1)) AND attname = ANY($2)
  GROUP BY attrelid, attname, classid, objid, objsubid HAVING every(deptype = 'n')`;

/**
 * Lets a standby broker check that its configured channels and tables are compatible with those in
 * the database. The check writes nothing, so it can run while another broker owns the schema.
 *
 * The check ends early without an error if a table stays locked, because the standby must keep
 * watching the active broker's lease. The check is repeated later.
 * @throws Error with the same message that a takeover would fail with
 */
export async function checkAhead(
  session: Runner,
  specs: readonly StoreSpec[],
  tables: readonly IngestTable[],
): Promise<void> {
  // The reads of one table share a request, so a failed read hides no earlier error.
  const reads = new GatheringRunner(session);
  try {
    await session.run([
      // One snapshot hides the changes that the owner makes to its tables meanwhile.
      ["BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"],
      LIMIT_LOCK_WAITS,
      CHECK_RIGHTS,
      checkKinds(specs),
    ]);
    for (const table of tables) {
      const [, dropped] = await Promise.all([changesOf(reads, table), columnsToDrop(reads, table)]);
      if (dropped.length > 0) await rowsOf(reads, DEPENDENTS, table.name, dropped);
    }
  } catch (error) {
    if (!isLockTimeout(error)) throw error;
  }
  await rowsOf(session, "ROLLBACK");
}

export class SpareConnections {
  #ready: PostgresqlConnection[] = [];
  #refreshing: Promise<void> | undefined;
  #closed = false;

  constructor(private readonly target: Target, private readonly silenceMs: number) {}

  /**
   * Keeps a standby broker's spare database connections ready, in the background. It tests each
   * one, which also stops a firewall from dropping it as idle.
   */
  refresh(session: PostgresqlConnection): void {
    this.#refreshing ??= this.#refresh(session).finally(() => this.#refreshing = undefined);
  }

  async #refresh({ server }: PostgresqlConnection): Promise<void> {
    const options = { silenceMs: this.silenceMs };
    const spares = Array.from({ length: SPARES }, () => this.#ready.pop());
    // A spare that fails is no error, because the takeover opens the connections that it lacks.
    await Promise.allSettled(spares.map(async (kept) => {
      const spare = kept ?? await PostgresqlConnection.open(server, this.target, options);
      await rowsOf(spare, "SELECT 1").catch(() => spare.close());
      if (this.#closed) await spare.end();
      else if (!spare.closed) this.#ready.push(spare);
    }));
  }

  /** Returns a spare connection with `options` applied, or undefined if no spare works. */
  async take(options: ConnectionOptions): Promise<PostgresqlConnection | undefined> {
    const spare = this.#ready.pop();
    if (spare === undefined) return undefined;
    try {
      await spare.set(options.settings ?? {});
      spare.options = options;
      return spare;
    } catch {
      // The caller opens a new connection, and reports the error if that fails too.
      await Promise.all([spare, ...this.#ready.splice(0)].map((each) => each.close()));
      return undefined;
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    await Promise.all(this.#ready.splice(0).map((spare) => spare.end()));
  }
}
