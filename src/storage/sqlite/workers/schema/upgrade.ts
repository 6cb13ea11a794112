/**
 * Runs schema upgrades. A new database is created with the oldest schema and then upgraded, so new
 * and upgraded databases always have the same schema.
 */
import type { DatabaseSync } from "node:sqlite";
import { measureDiskSync } from "../../../../platform/free_space.ts";
import type { Say } from "../../messaging/file_messages.ts";
import { addLastColumns } from "../../tables/appended_columns.ts";

/** The changes that upgrade the schema by one version. Never edit a step that has been released. */
export interface Step {
  readonly to: number;
  readonly changes: readonly SchemaChange[];
}

interface SchemaChange {
  readonly what: string;
  /** These are added before the statements run, as `addLastColumns` does it. */
  readonly columns?: Parameters<typeof addLastColumns>[1];
  readonly statements: readonly string[];
  /**
   * A SQL query that estimates how many bytes this schema change will write. The query runs before
   * the upgrade, to check the free disk space. A step without one writes so little that it is simply
   * tried, since it also fits into the space that the broker has set aside on a full disk.
   */
  readonly writes?: string;
}

export interface Upgrading {
  readonly filePath: string;
  readonly say: Say;
}

/** This is added to a step's estimate, for the schema and the first page of each new table. */
const LEAST_ROOM = 256 * 1024;

export function versionAfter(first: number, steps: readonly Step[]): number {
  return steps.at(-1)?.to ?? first;
}

export function atomically<T>(database: DatabaseSync, work: () => T): T {
  database.prepare("BEGIN IMMEDIATE").run();
  try {
    const result = work();
    database.prepare("COMMIT").run();
    return result;
  } catch (error) {
    if (database.isTransaction) database.prepare("ROLLBACK").run();
    throw error;
  }
}

/**
 * Runs the schema upgrade steps for all versions after `from`, in the caller's transaction.
 *
 * @param upgrading undefined for newly created tables, which need no logging and no space check
 * @throws Error if the disk has no space for a step
 */
export function runSteps(
  database: DatabaseSync,
  steps: readonly Step[],
  from: number,
  upgrading: Upgrading | undefined,
): void {
  for (const { to, changes } of steps.filter((step) => step.to > from)) {
    if (upgrading !== undefined) checkRoom(database, changes, upgrading.filePath);
    for (const { what, columns = {}, statements } of changes) {
      upgrading?.say("storage is being upgraded", { from, to, step: what });
      addLastColumns(database, columns);
      for (const statement of statements) database.prepare(statement).run();
    }
  }
}

function checkRoom(
  database: DatabaseSync,
  changes: readonly SchemaChange[],
  filePath: string,
): void {
  if (changes.every(({ writes }) => writes === undefined)) return;
  let needed = LEAST_ROOM;
  for (const { writes } of changes) {
    // Every page is written twice: to the write-ahead log and then to the database.
    if (writes !== undefined) {
      needed += 2 * Number(Object.values(database.prepare(writes).get()!)[0]);
    }
  }
  const free = measureDiskSync(filePath).available;
  if (free >= needed) return;
  throw new Error(
    `the upgrade of this file needs ${needed} bytes on its disk, and ${free} are free; ` +
      "make room and start again",
  );
}

/**
 * An optional set of tables, such as AMQP's, that is created when configured and has its own
 * version number.
 */
export interface SchemaPart {
  readonly name: string;
  /**
   * The name of one table in this optional group of tables. If that table exists, the group has
   * been created. A version number cannot be used for this test, because older databases store
   * none.
   */
  readonly knownBy: string;
  /** The SQL statements that create this group of tables at schema version 1. */
  readonly tables: readonly string[];
  readonly steps: readonly Step[];
}

/** Returns 0 if the database does not have the part's tables. */
export function partVersion(database: DatabaseSync, { name, knownBy }: SchemaPart): number {
  if (!hasTable(database, knownBy)) return 0;
  if (!hasTable(database, "saguin_parts")) return 1;
  const stated = database.prepare("SELECT version FROM saguin_parts WHERE name = ?").get(name);
  return Number(stated?.version ?? 1);
}

/** Returns an error text if the version is too new for this broker, or else undefined. */
export function partFault(database: DatabaseSync, part: SchemaPart): string | undefined {
  const found = partVersion(database, part);
  const newest = versionAfter(1, part.steps);
  if (found <= newest) return undefined;
  return `its ${part.name} tables are of version ${found}, which a newer saguin wrote; ` +
    `this broker reads them up to version ${newest}`;
}

export function openPart(database: DatabaseSync, part: SchemaPart, upgrading?: Upgrading): void {
  atomically(database, () => {
    const fault = partFault(database, part);
    if (fault !== undefined) throw new Error(fault);
    const found = partVersion(database, part);
    if (found === 0) { for (const statement of part.tables) database.prepare(statement).run(); }
    runSteps(database, part.steps, found, found === 0 ? undefined : upgrading);
    database.prepare(
      "INSERT INTO saguin_parts VALUES (?1, ?2) " +
        "ON CONFLICT DO UPDATE SET version = ?2 WHERE version <> ?2",
    ).run(part.name, versionAfter(1, part.steps));
  });
}

export function hasTable(database: DatabaseSync, name: string): boolean {
  const select = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?";
  return database.prepare(select).get(name) !== undefined;
}

export function columnsOfTable(database: DatabaseSync, table: string): string[] {
  const rows = database.prepare("SELECT name FROM pragma_table_info(?)").all(table);
  return rows.map(({ name }) => name as string);
}
