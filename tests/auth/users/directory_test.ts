/** What a real broker cannot show: flushes that wait or fail, and the hashes of a refusal. */
import assert from "node:assert/strict";
import { hashPassword, type PasswordHash, writeHash } from "../../../src/passwords/hash.ts";
import { PasswordChecker } from "../../../src/auth/password_checker.ts";
import type { SourceHost } from "../../../src/auth/source.ts";
import { LoginSources } from "../../../src/auth/sources.ts";
import { LockedOutOnly, UserDirectory } from "../../../src/auth/users/directory.ts";
import { UserSource } from "../../../src/auth/users/source.ts";
import { UserStore } from "../../../src/auth/users/store.ts";
import { withNewId } from "../../../src/auth/users/user.ts";
import { systemClock } from "../../../src/platform/time/clock.ts";
import { LogfmtLog } from "../../../src/platform/log/log.ts";
import { HeapTimers } from "../../../src/platform/time/timers.ts";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { testProvider } from "../../storage/sqlite/support/provider.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";

Deno.test("G3.10 a change counts only after its flush, and only disabling outlasts a failure", async () => {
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
  const ada = { name: "ada", disabled: false, roles: null };
  const changes = [
    () => users.add(ada),
    () => users.change("ada", { clientId: "one" }),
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

    await users.add(ada);
    const { put } = store;
    store.put = () => Promise.reject(new StorageFailure("failed", "the card is read-only"));
    await assert.rejects(users.change("ada", { disabled: true, clientId: "two" }), LockedOutOnly);
    assert.deepEqual([users.get("ada")!.disabled, users.get("ada")!.clientId], [true, undefined]);
    assert.deepEqual([...users.unrestored], ["ada"]);
    store.put = put;
    await until("the retry", () => users.unrestored.size === 0);
    assert.deepEqual(await store.get("ada"), users.get("ada"));
  } finally {
    timers.stop();
    await stop();
    Deno.removeSync(folder, { recursive: true });
  }
});

Deno.test("every refusal costs one hash, so timing tells no names apart", async () => {
  const hash = writeHash(await hashPassword(Uint8Array.of(1), 101));
  const users = new Map([
    ["ada", withNewId({ name: "ada", hash, disabled: false, roles: [] })],
    ["off", withNewId({ name: "off", hash, disabled: true, roles: [] })],
  ]);
  let iterations: number[] = [];
  const checker = new PasswordChecker({}, (hash) => {
    iterations.push((hash as PasswordHash).iterations);
    return Promise.resolve(false);
  });
  const sources = new LoginSources(() => false);
  // A login only reads the users, so a map can stand in for the directory.
  const directory = users as unknown as UserDirectory;
  sources.add("users", new UserSource(directory, { checker } as SourceHost, 10));
  for (const user of ["ada", "off", "nobody"]) {
    iterations = [];
    await sources.ask(["users"], {
      user,
      password: Uint8Array.of(2),
      clientId: "",
      address: "",
      listener: "tcp",
      protocol: "mqtt",
      gone: () => false,
    });
    assert.deepEqual(iterations, [101], user);
  }
});
