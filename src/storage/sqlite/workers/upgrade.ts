/**
 * How tables come from one version to the next. A new file goes through the same steps as an old one, so
 * that the two never differ.
 */
import type { DatabaseSync } from "node:sqlite";
import type { Say } from "../file_messages.ts";

/** What makes a version out of the one before it. A step that was released is never changed. */
export interface Step {
  readonly to: number;
  readonly changes: readonly SchemaChange[];
}

export interface SchemaChange {
  /** What the log calls it. */
  readonly what: string;
  readonly statements: readonly string[];
  /** A query on the tables as they are before the step: about how many bytes the change writes. */
  readonly writes?: string;
}

/** The file whose tables are upgraded, and who hears of the progress. */
export interface Upgrading {
  readonly filePath: string;
  readonly say: Say;
}

/** Room for the pages of the schema itself and the roots of new tables. */
const LEAST_ROOM = 256 * 1024;

export function versionAfter(first: number, steps: readonly Step[]): number {
  return steps.at(-1)?.to ?? first;
}

/** Runs `work` in one transaction: a kill leaves all of it or none. */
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
 * Runs the steps above version `from` in the caller's transaction.
 *
 * @param upgrading undefined for tables that were just created, of which there is nothing to tell
 * @throws Error when the disk has no room for a step
 */
export function runSteps(
  database: DatabaseSync,
  steps: readonly Step[],
  from: number,
  upgrading: Upgrading | undefined,
): void {
  for (const { to, changes } of steps.filter((step) => step.to > from)) {
    if (upgrading !== undefined) checkRoom(database, changes, upgrading.filePath);
    for (const { what, statements } of changes) {
      upgrading?.say("storage is being upgraded", { from, to, step: what });
      for (const statement of statements) database.prepare(statement).run();
    }
  }
}

function checkRoom(
  database: DatabaseSync,
  changes: readonly SchemaChange[],
  filePath: string,
): void {
  let needed = LEAST_ROOM;
  for (const { writes } of changes) {
    // Every page is written to the log first, and then to the file.
    if (writes !== undefined) {
      needed += 2 * Number(Object.values(database.prepare(writes).get()!)[0]);
    }
  }
  // Imported, this module would cost each worker thread megabytes at every start.
  const { statfsSync } = globalThis.process.getBuiltinModule("node:fs");
  const { bavail, bsize } = statfsSync(filePath);
  const free = bavail * bsize;
  if (free >= needed) return;
  throw new Error(
    `the upgrade of this file needs ${needed} bytes on its disk, and ${free} are free; ` +
      "make room and start again",
  );
}

/** Tables that come with a part of the configuration, and have a version of their own. */
export interface SchemaPart {
  readonly name: string;
  /** A table by which version 1 is known in a file that states no version of the part. */
  readonly knownBy: string;
  /** The statements of version 1. */
  readonly tables: readonly string[];
  readonly steps: readonly Step[];
}

/** The version of a part in a file; 0 when the file has none of its tables. */
export function partVersion(database: DatabaseSync, { name, knownBy }: SchemaPart): number {
  if (!hasTable(database, knownBy)) return 0;
  if (!hasTable(database, "saguin_parts")) return 1;
  const stated = database.prepare("SELECT version FROM saguin_parts WHERE name = ?").get(name);
  return Number(stated?.version ?? 1);
}

/** What stands against using a part of this file, as the end of a sentence about the file. */
export function partFault(database: DatabaseSync, part: SchemaPart): string | undefined {
  const [found, newest] = [partVersion(database, part), versionAfter(1, part.steps)];
  if (found <= newest) return undefined;
  return `its ${part.name} tables are of version ${found}, which a newer saguin wrote; ` +
    `this broker reads them up to version ${newest}`;
}

/** Creates or upgrades the tables of a part, in one transaction. */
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
