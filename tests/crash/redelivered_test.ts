import assert from "node:assert/strict";
import { runToEnd } from "../support/broker_process.ts";
import { SmallDisk } from "../support/small_disk.ts";
import {
  flagsFollowTheModel,
  marksInOverfullStorage,
  runsEveryJobAfterRestart,
  Shop,
} from "./redelivered.ts";

Deno.test("A58 a worker without retries runs 50 of 50 jobs after a clean restart", () =>
  runsEveryJobAfterRestart({}));

Deno.test("A58 through stops and kills, no message comes a second time without the flag", () =>
  flagsFollowTheModel(() => ({})));

Deno.test("A58 a database above its max_bytes starts with marks, and stops cleanly", () =>
  marksInOverfullStorage({}));

Deno.test("A58 a broker on a full disk keeps and removes the marks", async () => {
  await using disk = await SmallDisk.mount("64m");
  await using shop = await Shop.open({}, disk);
  await shop.fill();
  disk.fillOnce();
  await shop.stop();
  disk.fillOnce();
  await shop.broker.startAgain();
  assert.deepEqual(await shop.flags(), [false, false]);
});

Deno.test("A58 neither a lost -wal file nor a backup of a stopped broker brings the marks back", async () => {
  await using shop = await Shop.open();
  const { broker, broker: { database, directory } } = shop;
  await shop.fill();
  await shop.stop();
  assert.equal((await runToEnd(["--backup", database, `${directory}/copy.db`])).code, 0);
  await broker.startAgain();
  assert.deepEqual(await shop.flags(), [false, false]);
  for (const restores of [false, true]) {
    await broker.kill();
    for (const suffix of ["-wal", "-shm"]) Deno.removeSync(database + suffix);
    if (restores) Deno.copyFileSync(`${directory}/copy.db`, database);
    await broker.startAgain();
    assert.deepEqual(await shop.flags(), [true, true]);
  }
});

Deno.test("A58 snapshots made from a database neither hold its marks nor miss them", async () => {
  await using shop = await Shop.open();
  const { database, directory } = shop.broker;
  await shop.fill();
  await shop.stop();
  const moved = await runToEnd(["--sqlite-to-snapshots", database, `${directory}/ram`]);
  assert.match(moved.stdout, /jobs1/, moved.stderr);
  assert.doesNotMatch(Deno.readTextFileSync(`${directory}/ram/saguin.manifest`), /stop-marks/);
});
