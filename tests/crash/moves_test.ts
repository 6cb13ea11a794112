/** Clients cannot tell a migration between snapshots and SQLite from a restart. */
import assert from "node:assert/strict";
import { BrokerProcess, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { pinged, published, subscribed, taken } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { resumed } from "./household.ts";
import { configuration, sameAsRestart, type Storage } from "./moves.ts";

/** Migrates into a new provider of the other kind, and checks that with `--check-storage`. */
async function moved({ database, snapshotDir }: Storage, into: string): Promise<Storage> {
  const command = database === undefined
    ? ["--snapshots-to-sqlite", snapshotDir!, into]
    : ["--sqlite-to-snapshots", database, into];
  for (const args of [command, ["--check-storage", into]]) {
    const { code, stdout, stderr } = await runToEnd(args);
    assert.equal(code, 0, stdout + stderr);
  }
  return database === undefined ? { database: into } : { provider: "memory", snapshotDir: into };
}

/** Returns the destination of a migration, and that of a second one back to the first kind. */
async function thereAndBack(source: Storage, directory: string): Promise<Storage[]> {
  const there = await moved(source, `${directory}/there`);
  return [there, await moved(there, `${directory}/back`)];
}

for (const [kind, end] of [["memory", "stop"], ["sqlite", "stop"], ["sqlite", "kill"]] as const) {
  Deno.test(`clients see a migration from ${kind} after a ${end}, and back, as a restart`, async () => {
    const place = temporaryPlace();
    const snapshotDir = `${place.directory}/snapshots`;
    Deno.mkdirSync(snapshotDir);
    const source = kind === "memory"
      ? { provider: kind, snapshotDir }
      : { database: place.database };
    await using broker = await BrokerProcess.start(configuration(source), place);
    await sameAsRestart(broker, end, () => thereAndBack(source, place.directory));
  });
}

Deno.test("a reader that had no record for longer than its session expiry keeps its position", async () => {
  const place = temporaryPlace();
  const source = { database: place.database };
  await using broker = await BrokerProcess.start(configuration(source), place);
  using reader = (await resumed(broker.port, "pager")).client;
  using sensor = (await resumed(broker.port, "sensor")).client;
  await subscribed(reader, "alarms/#");
  await published(sensor, "alarms/boiler", "before");
  await taken(reader, "alarms/boiler", "before");
  await pinged(reader);
  await broker.stop();
  // This stands in for hours in which the reader was connected and its position did not move.
  const file = openDatabase(place.database);
  const aged = file.prepare("UPDATE positions SET last_seen = 1 WHERE channel = 'alarms'").run();
  file.close();
  assert.equal(aged.changes, 1);

  for (const destination of await thereAndBack(source, place.directory)) {
    broker.configure(configuration(destination));
    await broker.startAgain();
    using sensor = (await resumed(broker.port, "sensor")).client;
    await published(sensor, "alarms/boiler", "after");
    const { client, present } = await resumed(broker.port, "pager");
    using reader = client;
    assert.equal(present, true);
    await taken(reader, "alarms/boiler", "after");
    await broker.stop();
  }
});
