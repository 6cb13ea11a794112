import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { loadConfiguration } from "../../../src/config/load.ts";
import { demandFolders, MadeFolders, missingFolders } from "../../../src/server/folders.ts";
import { backupsAmong } from "../../../src/storage/backup/names.ts";
import { spaceCheck } from "../../../src/storage/backup/room.ts";
import { DAY, HOUR, MINUTE, rulesOf } from "../../support/server.ts";
import { BackedUpSite } from "./site.ts";

const FAILED = "a scheduled backup failed";

Deno.test("backup_may_fail", async (context) => {
  const rule = rulesOf(context);
  await using site = new BackedUpSite({ providerKeys: "backup_may_fail: true" });
  // The room that is left on the test machine's own disk must not matter.
  const disk = Deno.makeTempDirSync({ dir: "/dev/shm" });
  using _ = { [Symbol.dispose]: () => Deno.removeSync(disk, { recursive: true }) };
  const plugIn = () => Deno.symlinkSync(disk, site.folder);
  const unplug = () => Deno.removeSync(site.folder);
  const soon = (what, find) => site.eventually(what, find, 10_000);
  const alert = (kind) => soon(kind, () => site.alerts()[kind]);
  const backupWithin = async (ms) => {
    const began = site.now;
    await site.nextBackup(ms, site.logged(FAILED));
    assert.ok(backupsAmong(site.backups(), "store").at(-1).time - began < ms + 5 * MINUTE);
  };

  await rule("a start and a check neither need nor make the folder", () => {
    const { configuration } = loadConfiguration(site.file);
    unplug();
    new MadeFolders().make(configuration, site.log);
    assert.equal(existsSync(site.folder), false);
    Deno.symlinkSync(`${disk}/absent`, site.folder);
    demandFolders(configuration);
    assert.deepEqual(missingFolders(configuration), []);
    unplug();
  });

  await rule("a missing disk is reported once, and gets a backup when it returns", async () => {
    await site.start();
    await alert("backup");
    assert.equal((await site.problems("backup")).length, 1);
    assert.ok(await site.reload({}));
    assert.equal(site.logged(FAILED), 1);
    assert.equal(existsSync(site.folder), false);
    plugIn();
    await backupWithin(15_000);
    assert.deepEqual(await site.problems("backup"), []);
  });

  await rule("the first backups come sooner, also across a restart", async () => {
    await backupWithin(10 * MINUTE);
    await site.restart(HOUR);
    await backupWithin(MINUTE);
    await backupWithin(6 * HOUR);
    assert.equal(site.numbers(), "3.db 4.db");
  });

  await rule(
    "a start with the disk ends the alert of one without, and needs no backup",
    async () => {
      unplug();
      await site.restart(12 * HOUR);
      await alert("backup");
      await site.restart();
      await site.problems("backup");
      plugIn();
      await soon("the end of the alert", () => !site.alerts().backup);
      assert.equal(site.logged(FAILED), 2);
      assert.equal(site.numbers(), "3.db 4.db");
    },
  );

  await rule("numbers and rotation go on after the disk has vanished", async () => {
    unplug();
    await site.time.leap(DAY);
    await soon("the failure", () => site.logged(FAILED) === 3);
    plugIn();
    await backupWithin(15_000);
    assert.equal(site.numbers(), "4.db 5.db");
  });

  await rule("a board without a clock gets a backup after each start", async () => {
    for (const numbers of ["5.db 6.db", "6.db 7.db"]) {
      await site.stop();
      unplug();
      const boot = site.time.monotonic();
      site.time.wall = () => BigInt(20_000 + site.time.monotonic() - boot) * 1_000_000n;
      await site.start();
      await site.problems("backup");
      plugIn();
      await backupWithin(MINUTE);
      assert.equal(site.numbers(), numbers);
    }
  });

  await rule(
    "a lost database is reported when the disk returns, even after a restart",
    async () => {
      await site.stop();
      unplug();
      Deno.removeSync(site.place.database);
      await site.start();
      await soon("the failure", () => site.logged(FAILED) === 4);
      await site.restart();
      plugIn();
      assert.match(await alert("missing_database"), /--restore '.*store-000007-\w+\.db' /);
    },
  );
});

Deno.test("a copy of 4 GiB is refused on FAT32 alone, before it is written", () => {
  const disk = { available: 2 ** 35, forRoot: 0, size: 2 ** 35 };
  const on = (type) => spaceCheck(import.meta.filename, ".", 0, { ...disk, type });
  on(0x4d44)(2 ** 32 - 4096);
  on(0x2011bab0)(2 ** 32);
  assert.throws(() => on(0x4d44)(2 ** 32), /FAT32 holds no file of 4 GiB/);
});
