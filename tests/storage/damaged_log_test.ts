/** What a start does with a write-ahead log that is unfinished, damaged, or another database's. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { Recovery, type RecoveryOptions } from "../../src/storage/damage/recovery/recovery.ts";
import { commitSwap, prepareSwap, settleSwap } from "../../src/storage/damage/recovery/swap.ts";
import { DamagedFile, warnOfDamagedLog } from "../../src/storage/damage/salvage/damaged_file.ts";
import { foldAdoptedLog, hasForeignLog } from "../../src/storage/damage/files/foreign_log.ts";
import { isEmptied } from "../../src/storage/damage/files/log_file.ts";
import { ManualTime, RecordingLog } from "../broker/rig.ts";
import { openDatabase } from "../support/database.ts";
import { InProcessServer } from "../support/server.ts";
import { inDirectory } from "../support/test_folder.ts";

const [HEADER, FRAME] = [32, 24 + 512];
const [MINUTE, HOUR] = [60_000, 3_600_000];

/** Leaves the files of a killed program, whose log has three commits of one frame each. */
function killed(directory: string, change = (log: Uint8Array) => log): string {
  const [live, path] = [`${directory}/${crypto.randomUUID()}`, `${directory}/a.db`];
  using database = openDatabase(live);
  database.exec(`PRAGMA synchronous=OFF; PRAGMA page_size=512; PRAGMA journal_mode=WAL;
    CREATE TABLE t (x); PRAGMA wal_checkpoint(TRUNCATE);
    INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); INSERT INTO t VALUES (3)`);
  Deno.copyFileSync(live, path);
  Deno.writeFileSync(`${path}-wal`, change(Deno.readFileSync(`${live}-wal`)));
  Deno.writeFileSync(`${path}-shm`, new Uint8Array());
  return path;
}

const flipped = (at: number) => (log: Uint8Array) => log.with(at, log[at] ^ 1);
const inCommit = (n: number) => flipped(HEADER + n * FRAME - 1);
const ignoredIn = (path: string) => warnOfDamagedLog(path, "disk", new RecordingLog());

/** Opens the database as a provider does. Closing it makes SQLite delete the log. */
async function started(path: string, options: Partial<RecoveryOptions> = {}) {
  const [timers, log] = [new ManualTime(), new RecordingLog()];
  const recovery = new Recovery({
    provider: "disk",
    path,
    timers,
    log,
    salvage: (target) => Deno.copyFile(path, target).then(() => "no loss was found"),
    foresee: () => undefined,
    restart() {},
    isCutOff: () => false,
    ...options,
  });
  await recovery.open(() => {
    using database = openDatabase(path);
    database.exec("SELECT * FROM t");
    return Promise.resolve();
  }, ignoredIn(path));
  return {
    recovery,
    timers,
    says: () => Array.from(recovery.problems(), ({ text }) => text).join(),
  };
}

Deno.test("S341 a sound header is no damage, even if not one commit follows it", () =>
  inDirectory((directory) => {
    const cut = (log: Uint8Array) => log.subarray(0, HEADER + 100);
    const torn = (log: Uint8Array) => inCommit(1)(log).subarray(0, HEADER + FRAME);
    assert.equal(ignoredIn(killed(directory)), "none");
    assert.equal(ignoredIn(killed(directory, cut)), "none");
    assert.equal(ignoredIn(killed(directory, torn)), "unfinished");
  }));

Deno.test("S341 a flipped bit in any field of the header loses all commits", () =>
  inDirectory((directory) => {
    for (const at of [0, 3, 10, 15, 16, 23, 31]) {
      assert.equal(ignoredIn(killed(directory, flipped(at))), "lost", `byte ${at}`);
    }
  }));

Deno.test("S341 a broken commit is a loss only if a sound one follows", () =>
  inDirectory((directory) => {
    const verdicts = [1, 2, 3].map((n) => ignoredIn(killed(directory, inCommit(n))));
    assert.deepEqual(verdicts, ["lost", "lost", "unfinished"]);
  }));

Deno.test("a log with ignored commits is copied before SQLite deletes it, and kept for ten minutes", async () => {
  for (const commit of [1, 3]) {
    await inDirectory(async (directory) => {
      const path = killed(directory, inCommit(commit));
      const log = Deno.readFileSync(`${path}-wal`);
      const { timers } = await started(path);
      assert.ok(!existsSync(`${path}-wal`));
      timers.passAtOnce(9 * MINUTE);
      assert.deepEqual(Deno.readFileSync(`${path}.damaged-wal`), log);
      timers.passAtOnce(MINUTE);
      assert.ok(!existsSync(`${path}.damaged-wal`));
    });
  }
});

Deno.test("a sound log is not copied, and on_damage: keep neither copies nor alerts", async () => {
  for (const [change, keeps] of [[undefined, false], [inCommit(1), true]] as const) {
    await inDirectory(async (directory) => {
      const path = killed(directory, change);
      const { says } = await started(path, { keeps });
      assert.deepEqual([says(), existsSync(`${path}.damaged-wal`)], ["", false]);
    });
  }
});

Deno.test("lost commits are a problem for a day of running, and an unfinished one is none", () =>
  inDirectory(async (directory) => {
    assert.equal((await started(killed(directory, inCommit(3)))).says(), "");
    const path = killed(directory, inCommit(1));
    const first = await started(path, { holdsUsers: true });
    assert.match(first.says(), /lost the last commits of a damaged -wal.*run-time users/);
    first.timers.passAtOnce(12 * HOUR);

    const { says, timers } = await started(path);
    timers.passAtOnce(11 * HOUR);
    assert.match(says(), /lost the last commits of a damaged -wal; cannot tell which$/);
    timers.passAtOnce(2 * HOUR);
    assert.equal(says(), "");
  }));

Deno.test("a file that was damaged and now passes its check is used as it is, unless commits are lost", async () => {
  for (const [change, isSalvaged] of [[undefined, false], [inCommit(1), true]] as const) {
    await inDirectory(async (directory) => {
      const path = killed(directory, change);
      (await started(path)).recovery.foundDamage();
      await started(path, { isSound: () => Promise.resolve(true) });
      assert.equal(existsSync(`${path}.damaged-1/a.db`), isSalvaged);
      assert.equal(existsSync(`${path}.damaged-1/a.db.damaged-wal`), isSalvaged);
    });
  }
});

Deno.test("a sound file is used although too many salvages were tried, and a damaged one says why it stays", () =>
  inDirectory(async (directory) => {
    const path = killed(directory);
    const history = { failure: "", attempts: 3, salvages: 3, ranMs: 0, reports: [] };
    Deno.writeTextFileSync(
      `${path}.salvage.json`,
      JSON.stringify({ ...history, damaged: Deno.statSync(path).ino }),
    );
    const log = new RecordingLog();
    const damaged = await started(path, { log, isSound: () => Promise.resolve(false) });
    damaged.timers.passAtOnce(HOUR);
    assert.match(damaged.says(), /is not salvaged: it was tried too often/);
    assert.deepEqual(log.lines.map(({ msg }) => msg), ["a damaged database is not salvaged"]);

    assert.equal((await started(path, { isSound: () => Promise.resolve(true) })).says(), "");
  }));

Deno.test("S340 a log is another database's beside a missing file or a backup, and its own beside an emptied one", () =>
  inDirectory((directory) => {
    const path = killed(directory);
    assert.deepEqual([hasForeignLog(path), isEmptied(path)], [false, false]);
    Deno.truncateSync(path);
    assert.deepEqual([hasForeignLog(path), isEmptied(path)], [false, true]);
    Deno.removeSync(path);
    assert.deepEqual([hasForeignLog(path), isEmptied(path)], [true, false]);
    using other = openDatabase(`${directory}/backup.db`);
    other.exec("CREATE TABLE t (x)");
    Deno.copyFileSync(`${directory}/backup.db`, path);
    assert.equal(hasForeignLog(path), true);
  }));

Deno.test("a log that holds a first page with a backup's header is adopted, however old it looks", () =>
  inDirectory((directory) => {
    const [live, path] = [`${directory}/live.db`, `${directory}/b.db`];
    const other = killed(directory);
    {
      using backup = openDatabase(live);
      backup.exec("PRAGMA synchronous=OFF; PRAGMA page_size=512; CREATE TABLE t (x)");
    }
    // Early releases went on with a log that they found. A growing file changes its first page.
    Deno.writeFileSync(`${live}-wal`, Deno.readFileSync(`${other}-wal`).subarray(0, HEADER));
    using release = openDatabase(live);
    release.exec("PRAGMA synchronous=OFF; INSERT INTO t VALUES (zeroblob(2000))");
    const isForeign = (log: string) => {
      Deno.copyFileSync(live, path);
      Deno.copyFileSync(log, `${path}-wal`);
      Deno.utimeSync(`${path}-wal`, 1, 1);
      return hasForeignLog(path);
    };
    assert.equal(isForeign(`${other}-wal`), true);
    assert.equal(isForeign(`${live}-wal`), false);

    foldAdoptedLog(path);
    assert.ok(!existsSync(`${path}-wal`));
    using database = openDatabase(path);
    assert.equal(database.prepare("SELECT length(x) AS n FROM t").get()?.n, 2000);
  }));

Deno.test(
  "Z5 the copy that root's salvage reads has the owner of its folder, in case a kill leaves it",
  { ignore: Deno.uid() !== 0 },
  async () => {
    await using server = await InProcessServer.start();
    await server.stop();
    const { directory, database } = server.place;
    Deno.chownSync(directory, 65_534, 65_533);
    // A file that ends within a page is copied, not linked.
    Deno.truncateSync(database, Deno.statSync(database).size - 1);
    using file = new DamagedFile(database, `${directory}/copy`);
    file.open();
    const { uid, gid } = Deno.statSync(file.path);
    assert.deepEqual([uid, gid], [65_534, 65_533]);
  },
);

Deno.test("S291 a swap is discarded until the old file has moved, and finished after that", () =>
  inDirectory((directory) => {
    const path = `${directory}/a.db`;
    const read = (...names: string[]) =>
      names.map((name) => existsSync(path + name) && Deno.readTextFileSync(path + name));
    Deno.writeTextFileSync(path, "old", { mode: 0o640 });
    Deno.writeTextFileSync(`${path}-wal`, "log");
    Deno.writeTextFileSync(prepareSwap(path), "half");
    settleSwap(path);
    assert.deepEqual(read("", "-wal", ".salvaging", ".damaged-1"), ["old", "log", false, false]);

    Deno.writeTextFileSync(prepareSwap(path), "new", { mode: 0o600 });
    commitSwap(path);
    settleSwap(path);
    assert.deepEqual(read("", "-wal"), ["new", false]);
    assert.deepEqual(read(".damaged-1/a.db", ".damaged-1/a.db-wal"), ["old", "log"]);
    assert.equal(Deno.statSync(path).mode! & 0o777, 0o640);

    // Somebody restores a backup between the kill and the next start.
    Deno.writeTextFileSync(prepareSwap(path), "newer");
    commitSwap(path);
    Deno.writeTextFileSync(path, "restored");
    settleSwap(path);
    assert.deepEqual(read("", ".damaged-2/a.db"), ["restored", "new"]);
  }));
