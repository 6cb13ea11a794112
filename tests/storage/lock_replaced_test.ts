import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { ProviderLock } from "../../src/storage/opening/lock.ts";

Deno.test("a lock whose file was replaced while it was being taken is not believed", () => {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/broker.lock`;
  const { prepare } = DatabaseSync.prototype;
  // A refused start takes its lock file away and a third makes a new one, just before this one has it.
  DatabaseSync.prototype.prepare = function (sql) {
    if (sql === "COMMIT") {
      Deno.writeTextFileSync(`${path}.new`, "");
      Deno.renameSync(`${path}.new`, path);
    }
    return prepare.call(this, sql);
  };
  try {
    assert.throws(() => ProviderLock.take(path, "disk"), /was replaced while it was being taken/);
  } finally {
    DatabaseSync.prototype.prepare = prepare;
    Deno.removeSync(directory, { recursive: true });
  }
});
