/** `on_damage: salvage` under kills that strace places, and on a full disk. */
import assert from "node:assert/strict";
import { COUNT, fill, foldersIn, salvaging, topicsIn } from "../../crash/on_damage.ts";
import { BrokerProcess, executable } from "../../support/broker_process.ts";
import { zeroPage } from "../../support/database.ts";
import { SmallDisk } from "../../support/small_disk.ts";
import { within } from "../../support/wait.ts";

/** Two of the history, five of the swap, and one more of the history. */
const RENAMES = 8;

Deno.test("S291 a kill before any rename of a salvage loses nothing more", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  const { database, directory } = broker;
  await fill(broker, "jobs");
  await broker.stop();
  await broker.startAgain();
  await fill(broker, "events");
  await broker.kill();
  const [file, log] = ["", "-wal"].map((side) => Deno.readFileSync(database + side));
  for (let step = 1; step <= RENAMES; step++) {
    for (const { name } of [...Deno.readDirSync(directory)]) {
      if (name.startsWith("broker.db")) {
        Deno.removeSync(`${directory}/${name}`, { recursive: true });
      }
    }
    Deno.writeFileSync(database, file);
    zeroPage(database, "queue_items");
    // The events are only in the log, as when the stop for a salvage could not checkpoint.
    Deno.writeFileSync(`${database}-wal`, log);
    Deno.writeFileSync(`${database}-shm`, new Uint8Array());
    const history = { failure: "", attempts: 1, salvages: 0, ranMs: 0, reports: [] };
    Deno.writeTextFileSync(
      `${database}.salvage.json`,
      JSON.stringify({ ...history, damaged: Deno.statSync(database).ino }),
    );
    broker.command = [
      ...["strace", "-o", `${directory}/trace`, "-e", "trace=/^rename,fsync"],
      ...["-e", `inject=/^rename:signal=KILL:when=${step}`, executable()],
    ];
    broker.launch();
    assert.equal((await within(`kill ${step}`, broker.ended)).signal, "SIGKILL");
    assert.doesNotMatch(Deno.readTextFileSync(`${directory}/trace`), /^rename.*\nrename/m);

    broker.command = undefined;
    broker.lines.length = 0;
    await broker.startAgain();
    await broker.line(/an alert is firing.*channel jobs: lost/);
    assert.equal(topicsIn(database, "records", "events").length, COUNT);
    assert.ok(topicsIn(database, "queue_items", "jobs").length >= COUNT - 10);
    assert.deepEqual(foldersIn(directory), ["broker.db.damaged-1"]);
    assert.deepEqual(Deno.readFileSync(`${database}.damaged-1/broker.db-wal`), log);
    await broker.kill();
  }
});

Deno.test("without room a broker keeps its damaged file and runs, until there is room", async () => {
  await using disk = await SmallDisk.mount("1m");
  await using broker = await BrokerProcess.start(salvaging());
  await fill(broker, "events");
  await broker.stop();
  zeroPage(broker.database, "records");
  const database = `${disk.path}/broker.db`;
  const [program, ...args] = [...disk.command("cp"), broker.database, database];
  assert.ok(new Deno.Command(program, { args }).outputSync().success);
  const providerKeys = `on_damage: salvage\nbackup_dir: ${broker.directory}\nbackup_interval: 1s`;
  broker.configure((place) => salvaging({ providerKeys })({ ...place, database }));
  broker.command = disk.command();
  await broker.startAgain();
  await broker.line(/is not salvaged.*no room/);
  assert.ok(await broker.ready(broker.port));
  await broker.kill();
  disk.resize("3m");
  await broker.startAgain();
  await broker.line(/was salvaged/);
});
