/**
 * Tries a start on a PostgreSQL schema in a read-only transaction. The start's own code plans the
 * changes of the tables. They would lock out a running broker, so they are checked and not run.
 */
import type { PostgresqlProviderConfiguration } from "../../config/configuration.ts";
import { documentView, topicIndex } from "../../config/ingest/names.ts";
import { columnIn } from "../sqlite/tables/stored_columns.ts";
import type { Column, IngestTable } from "../../config/ingest/table.ts";
import { errorText } from "../../platform/log/log.ts";
import {
  type OpeningRequest,
  type StoredData,
  Unanswered,
  Unreadable,
} from "../contract/stored_data.ts";
import {
  ConnectionLost,
  findServer,
  isLoginTimeout,
  NoPrimary,
  placeOf,
  type PostgresqlConnection,
  sqlState,
  type Target,
} from "./client/connection.ts";
import type { DdlStatement } from "./schema/ddl.ts";
import { NEEDS_RIGHTS, storageFailure } from "./client/failures.ts";
import { GatheringRunner } from "./client/gathering.ts";
import { checkKinds } from "./schema/opening.ts";
import { CHECK_RIGHTS } from "./ownership/readiness.ts";
import { columnTypes, stepsAfter, storedVersion } from "./schema/schema.ts";
import { piecesOf, type Rows, rowsOf, type Runner, type Statement } from "./client/statement.ts";
import {
  changesOf,
  columnsToDrop,
  createRollup,
  createUnlessThere,
  ingestTablesIn,
  STORED_COLUMNS,
  storedIndexes,
} from "./tables/schema.ts";
import { NAMES_STANDBY, NO_STANDBY } from "./client/transactions.ts";
import { planUpgrade } from "./schema/upgrade_plan.ts";
import { REFUSE_UNFINISHED } from "./schema/unfinished.ts";

const TIMEOUT_MS = 5_000;
const PIECE_ROWS = 5_000;

/** Without fresh statistics, the server could sort a whole channel for each page of it. */
const PAGED = {
  statement_timeout: 300_000,
  default_transaction_read_only: "on",
  enable_seqscan: "off",
  enable_bitmapscan: "off",
};

/** The SQLSTATEs of a lock that was not granted, a timeout, and a server that shuts down. */
const PASSING = /^(55P03|57)/;

const MAY_CREATE = `coalesce(
  (SELECT has_schema_privilege(oid, 'USAGE') AND has_schema_privilege(oid, 'CREATE')
    FROM pg_namespace WHERE nspname = $1),
  has_database_privilege(current_database(), 'CREATE'))`;

/** Lists the objects that would keep the relation `$1`, or its column `$2`, from being dropped. */
const DEPENDENTS =
  `SELECT replace(pg_describe_object(classid, objid, objsubid), 'rule _RETURN on ', '')
  FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = to_regclass(quote_ident($1))
    AND ($2::text IS NULL OR refobjsubid = (SELECT attnum FROM pg_attribute WHERE attrelid = refobjid AND attname = $2))
  GROUP BY classid, objid, objsubid HAVING every(deptype = 'n')`;

export class PostgresqlStoredData implements StoredData, Runner {
  ranUntil = 0;
  readonly #reads = new GatheringRunner(this);
  #connection: PostgresqlConnection | undefined;
  #opened: Promise<number> | undefined;

  /** @param isPaged true for a long reading, in which each statement is its own transaction */
  constructor(
    private readonly settings:
      & Target
      & Partial<Pick<PostgresqlProviderConfiguration, "acknowledge">>,
    private readonly anyRole = false,
    private readonly isPaged = false,
  ) {}

  /** Connects at the first call, and returns the version of the broker's tables, or 0 without them. */
  #open(): Promise<number> {
    return this.#opened ??= (async () => {
      const settings = this.isPaged ? PAGED : { statement_timeout: TIMEOUT_MS };
      this.#connection = await findServer(this.settings, {
        anyRole: this.anyRole,
        silenceMs: 2 * settings.statement_timeout,
        prepare: false,
        settings,
      });
      // One snapshot hides the changes that a running broker makes meanwhile.
      if (!this.isPaged) await rowsOf(this, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY");
      const version = await storedVersion(this);
      // A reader that accepts a replica may also lack the right to read the lease.
      if (version === 0 || this.anyRole) return version;
      const [[inUse]] = await rowsOf(this, "SELECT lease_ms > 0 FROM saguin_lease");
      if (inUse) this.ranUntil = Date.now();
      return version;
    })();
  }

  run(statements: readonly Statement[]): Promise<Rows[]> {
    return this.#connection!.run(statements);
  }

  async select(sql: string, ...values: (string | number | bigint)[]): Promise<unknown[][]> {
    if (this.#connection === undefined) await this.#open();
    return rowsOf(this.#reads, sql, ...values);
  }

  async *rows(table: string, sql: string): AsyncIterable<unknown[]> {
    if ((await this.columns(table)).length === 0) return;
    for await (const rows of piecesOf(this, PIECE_ROWS, sql)) yield* rows;
  }

  async tables(): Promise<string[]> {
    const sql = "SELECT tablename::text FROM pg_tables WHERE schemaname = current_schema()";
    return await this.#open() ? (await this.select(sql)).map(String) : [];
  }

  async columns(table: string): Promise<string[]> {
    return await this.#open() ? [...(await columnTypes(this.#reads, table)).keys()] : [];
  }

  async ingestTables(except: readonly string[] = []): Promise<string[]> {
    const names = await this.#open() ? await ingestTablesIn(this.#reads) : [];
    return [...new Set(names).difference(new Set(except))];
  }

  /** The broker adds its built-in indexes only to a table that it creates. */
  async isMadeByBroker(table: string): Promise<boolean> {
    return (await storedIndexes(this.#reads, table)).some(({ name }) => name === topicIndex(table));
  }

  async dependents(table: string, rollups: readonly string[]): Promise<string[]> {
    const view = documentView(table);
    const found = await Promise.all(
      [table, view, ...rollups].map((name) => rowsOf(this.#reads, DEPENDENTS, name, undefined)),
    );
    // The server words these in its own language, but each ends with the name.
    return found.flat(2).filter((object) => /(\w+)\W*$/.exec(object)?.[1] !== view);
  }

  async definedColumns(table: string): Promise<(Column | undefined)[]> {
    const stored = new Map(await this.select(STORED_COLUMNS, table) as [string, string][]);
    return (await this.columns(table)).filter((name) => stored.has(name)).map((name) => {
      const definition = stored.get(name)!;
      // After a migration from SQLite, it is a CREATE TABLE statement.
      return definition.startsWith("{") ? JSON.parse(definition) : columnIn(definition, name);
    });
  }

  outdatedColumns(table: IngestTable): Promise<string[]> {
    return columnsToDrop(this.#reads, table);
  }

  isSameName(one: string, other: string): boolean {
    return one === other;
  }

  async dryRun({ stores, ingest }: OpeningRequest): Promise<void> {
    const version = await this.#open();
    if (this.settings.acknowledge === "replicated") {
      await this.#refuse([unless(NO_STANDBY, NAMES_STANDBY)]);
    }
    if (version > 0) await this.run([CHECK_RIGHTS, REFUSE_UNFINISHED, checkKinds(stores)]);
    await this.#check(version > 0 ? await planUpgrade(this, version) : stepsAfter(0));
    for (const table of ingest) {
      await this.#check(await (version > 0 ? changesOf(this.#reads, table) : this.#create(table)));
    }
  }

  async #create(table: IngestTable): Promise<Statement[]> {
    const { name, rollups = [] } = table;
    return [
      ...createUnlessThere(name, await columnTypes(this, name)),
      ...rollups.flatMap((rollup) => createRollup(table, rollup)),
    ];
  }

  /** Throws the first sentence that the checks select. A new schema has no `saguin_raise` yet. */
  async #refuse(checks: readonly Statement[]): Promise<void> {
    const [says] = (await this.run(checks)).flat(2);
    if (says !== undefined) throw new Error(says);
  }

  #mayCreate(): Statement {
    const says = "permission denied; grant the user USAGE and CREATE on the schema";
    return unless(says, MAY_CREATE, this.settings.schema);
  }

  /** Fails as the server would at the first of these statements that it must refuse. */
  async #check(statements: readonly DdlStatement[]): Promise<void> {
    const checks: Statement[] = [];
    const dropped: string[] = [];
    let creates = false;
    const relation = "to_regclass(quote_ident($1))";
    for (const { verb, kind, name, column } of statements) {
      // A dropped table takes its indexes along.
      if (!kind || !name || dropped.some((each) => name.includes(each))) continue;
      if (verb === "CREATE") {
        const says = `relation "${name}" already exists`;
        if (!creates) checks.push(this.#mayCreate());
        creates = true;
        checks.push(unless(says, `${relation} IS NULL`, name));
        continue;
      }
      const owns =
        `coalesce((SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = ${relation}), true)`;
      const says = `must be owner of ${kind.toLowerCase()} ${name}; ${NEEDS_RIGHTS}`;
      checks.push(unless(says, owns, name));
      if (verb === "DROP" && kind !== "INDEX") dropped.push(name.slice(0, 40));
      if (verb === "ALTER" && column === undefined) continue;
      const what = `${column ? `column ${column} of ` : ""}${kind.toLowerCase()} ${name}`;
      checks.push([
        `SELECT format($3::text, object) FROM (${DEPENDENTS}) AS found (object)`,
        name,
        column,
        `cannot drop ${what} because other objects depend on it (%s depends on ${what}); ` +
        "drop that object, start the broker, and create the object again",
      ]);
    }
    if (checks.length > 0) await this.#refuse(checks);
  }

  explain(error: unknown): Error {
    const place = placeOf(this.settings);
    if (error instanceof NoPrimary && [error.cause].flat().every(isLoginTimeout)) {
      return new Unanswered(`${place}: ${errorText(error)}`);
    }
    const passing = error instanceof ConnectionLost ||
      error instanceof NoPrimary && (!error.lasting || [error.cause].flat().some(refusesCaller)) ||
      PASSING.test(sqlState(error) ?? "");
    return passing ? new Unreadable(`${place}: ${errorText(error)}`) : storageFailure(error, place);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connection?.end();
  }
}

function unless(says: string, condition: string, ...values: string[]): Statement {
  return [`SELECT $${values.length + 1}::text WHERE NOT (${condition})`, ...values, says];
}

/**
 * Returns true if `pg_hba.conf` refuses this machine or this user of the system. The broker may run
 * as another. An unknown role has the same SQLSTATE, but comes from another file of the server.
 */
function refusesCaller(error: unknown): boolean {
  return sqlState(error) === "28000" && (error as { file?: string }).file === "auth.c";
}
