/** Changes of users on a SQLite file whose flushes are watched or fail. */
import assert from "node:assert/strict";
import { UserDirectory } from "../../../src/auth/users/directory.ts";
import { UserStore } from "../../../src/auth/users/store.ts";
import { systemClock } from "../../../src/platform/clock.ts";
import { LogfmtLog } from "../../../src/platform/log.ts";
import { HeapTimers } from "../../../src/platform/timers.ts";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { testProvider } from "../../storage/sqlite/support/provider.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";

Deno.test("G3.10 a change counts only after its flush, and a failed flush is undone", async () => {
  const { directory: folder, database } = temporaryPlace();
  let flush = () => Promise.resolve();
  const { provider, stop } = testProvider(database, {
    acknowledge: "committed",
    flushIntervalMs: 3_600_000,
    openLog: () => ({ syncData: () => flush(), close() {} }),
  });
  await provider.open([]);
  const timers = new HeapTimers(systemClock, assert.ifError);
  const store = await UserStore.open(provider);
  const users = await UserDirectory.load(store, {
    maxUsers: 10,
    clock: systemClock,
    timers,
    log: new LogfmtLog("test", "error", systemClock, () => {}),
    inPasswordFile: () => false,
    roles: () => undefined,
    changed: () => Promise.resolve(),
  });
  const ada = { name: "ada", disabled: false, roles: [] };
  const changes = [
    () => users.add(ada),
    () => users.change("ada", { disabled: true }),
    () => users.remove("ada"),
  ];
  try {
    for (const change of changes) {
      const before = users.get("ada");
      flush = () => Promise.reject(new Error("the card is worn out"));
      await assert.rejects(change(), StorageFailure);
      assert.deepEqual([users.get("ada"), await store.get("ada")], [before, before]);

      const flushed = Promise.withResolvers<void>();
      let asked = false;
      flush = () => (asked = true, flushed.promise);
      const changed = change();
      assert.equal(await Promise.race([until("a flush", () => asked), changed]), true);
      assert.equal(users.get("ada"), before, "no login sees the change before the flush");
      flushed.resolve();
      await changed;
      assert.notDeepEqual(users.get("ada"), before);
      assert.deepEqual(await store.get("ada"), users.get("ada"));
    }
    assert.deepEqual(users.changes, { stored: 3, failed: 3 });
  } finally {
    timers.stop();
    await stop();
    Deno.removeSync(folder, { recursive: true });
  }
});
