/**
 * Appends a line to a file for every statement that a storage thread prepares, and one when its
 * connection closes. `heldStatements` reads them.
 */
import { DatabaseSync } from "node:sqlite";
import { isStorageWorker } from "../../../../src/storage/sqlite/messaging/worker_name.ts";

// The thread of a backup is left out, because its statements end with it.
if (isStorageWorker((globalThis as { readonly name?: string }).name ?? "")) {
  const file = new URL(location.href).searchParams.get("statements")!;
  const ids = new WeakMap<DatabaseSync, string>();
  const note = (database: DatabaseSync, sql?: string) => {
    if (!ids.has(database)) ids.set(database, crypto.randomUUID());
    const line = JSON.stringify({ connection: ids.get(database), sql });
    Deno.writeTextFileSync(file, `${line}\n`, { append: true });
  };
  const { prepare, close } = DatabaseSync.prototype;
  DatabaseSync.prototype.prepare = function (sql) {
    note(this, sql);
    return prepare.call(this, sql);
  };
  DatabaseSync.prototype.close = function () {
    close.call(this);
    note(this);
  };
}

/** The statements of the open connections, oldest first. An idle thread ends, and its statements with it. */
export function heldStatements(file: string): string[] {
  const lines = Deno.readTextFileSync(file).split("\n").slice(0, -1).map((line) =>
    JSON.parse(line)
  );
  const closed = new Set(
    lines.filter(({ sql }) => sql === undefined).map(({ connection }) => connection),
  );
  return lines.filter(({ connection }) => !closed.has(connection)).map(({ sql }) => sql);
}
