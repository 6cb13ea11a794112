/** Appends the text of every statement that a storage thread prepares to a file, one a line. */
import { DatabaseSync } from "node:sqlite";
import { isStorageWorker } from "../../../../src/storage/sqlite/messaging/worker_name.ts";

// The thread of a backup is left out, because its statements end with it.
if (isStorageWorker((globalThis as { readonly name?: string }).name ?? "")) {
  const file = new URL(location.href).searchParams.get("statements")!;
  const { prepare } = DatabaseSync.prototype;
  DatabaseSync.prototype.prepare = function (sql) {
    Deno.writeTextFileSync(file, `${JSON.stringify(sql)}\n`, { append: true });
    return prepare.call(this, sql);
  };
}
