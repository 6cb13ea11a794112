import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { copyFiles } from "../../src/storage/backup/files_copy.ts";
import { bytesToKeepFree } from "../../src/storage/backup/room.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";

Deno.test("backups go on beside a spared one, on a disk with room for backup_keep and one more", async () => {
  await using disk = await SmallDisk.mount("8m");
  const providerKeys = `backup_dir: ${disk.path}\nbackup_interval: 1s\nbackup_keep: 2`;
  await using broker = await BrokerProcess.start(
    (place) => configurationText(place, { providerKeys }),
    undefined,
    () => disk.command(),
  );
  const made = () => broker.lines.flatMap((line) => /made a backup.*\/(\S+)/.exec(line)?.[1] ?? []);
  const backups = (count: number) => {
    const wanted = made().length + count;
    return until(`${count} backups`, () => {
      assert.doesNotMatch(broker.lines.join("\n"), /a scheduled backup failed/);
      return made().length >= wanted;
    }, 60_000);
  };
  await backups(1);
  await broker.stop();
  Deno.removeSync(broker.database);
  await broker.startAgain();
  await backups(2);
  await broker.stop();
  const [, spared] = /kept the last backup.*\/(\S+)/.exec(broker.lines.join("\n"));

  disk.fillOnce();
  disk.resize(`${8 * 1024 ** 2 + disk.sizeOf(spared) - 4096}`);
  await broker.startAgain();
  await backups(2);
  assert.ok(disk.sizeOf(spared) > 0);
});

const MIB = 1024 ** 2;

Deno.test("with backup_may_fail, a backup that would raise the problem disk fails", async () => {
  await using disk = await SmallDisk.mount("40m");
  const providerKeys = `backup_dir: ${disk.path}/b\nbackup_interval: 1s\nbackup_may_fail: true`;
  await using broker = await BrokerProcess.start(
    (place) => configurationText({ ...place, database: `${disk.path}/live.db` }, { providerKeys }),
    undefined,
    () => disk.command(),
  );
  await broker.line(/a scheduled backup failed.*is not there; mount its disk/);
  const { bavail, bsize } = statfsSync(disk.outside(""));
  Deno.writeFileSync(disk.outside("other.log"), new Uint8Array(bavail * bsize - 4 * MIB - 8192));
  Deno.mkdirSync(disk.outside("b"));
  await broker.line(/a scheduled backup failed.*4194304 must stay free/);
  assert.doesNotMatch(broker.lines.join("\n"), /made a backup/);
  disk.empty();
  await broker.line(/made a backup.*store-000001/);
});

Deno.test("a copy ends before it takes the room that must stay free on a provider's disk", async () => {
  await using disk = await SmallDisk.mount("10m");
  const [folder, source, target] = ["", "live", "copy"].map((name) => disk.outside(name));
  assert.equal(bytesToKeepFree(folder, ["."]), 0);
  const keepFree = bytesToKeepFree(folder, [".", folder]);
  Deno.writeTextFileSync(target, "");
  const copying = copyFiles(() => new Uint8Array(MIB), source, target, () => {}, keepFree);
  await assert.rejects(copying, /must stay free/);
  assert.equal(disk.sizeOf("copy"), 9 * MIB);
});
