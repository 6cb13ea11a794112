import assert from "node:assert/strict";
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
