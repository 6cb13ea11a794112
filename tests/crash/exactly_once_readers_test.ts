/** A QoS 2 reader of an append channel while its broker process is killed, stopped or migrated. */
import assert from "node:assert/strict";
import {
  BrokerProcess,
  configurationText,
  type Place,
  runToEnd,
} from "../support/broker_process.ts";
import { CHANNELS, ExactlyOnceScenario } from "./exactly_once_scenario.ts";

function oneDatabase(place: Place): string {
  return configurationText(place, { channels: CHANNELS });
}

function twoDatabases(place: Place): string {
  const second = `second: {type: sqlite, file_path: ${place.directory}/second.db}`;
  return configurationText(place, { channels: CHANNELS.replace("}", ", storage: second}") })
    .replace("providers:", `$&\n      ${second}`);
}

for (const configuration of [oneDatabase, twoDatabases]) {
  Deno.test(`D11.22 QoS 2 arrives once over SIGKILL and SIGTERM, with ${configuration.name}`, async () => {
    await using broker = await BrokerProcess.start(configuration);
    const scenario = new ExactlyOnceScenario();
    for (const end of ["kill", "stop"] as const) {
      using _reader = await scenario.leaveOpen(broker.port);
      await broker[end]();
      const checked = await runToEnd(["--check-storage", broker.place.database]);
      assert.equal(checked.code, 0, checked.stdout + checked.stderr);
      await broker.startAgain();
      await scenario.check(broker.port);
    }
  });
}

Deno.test("D11.22 open QoS 2 exchanges of a channel go on after a migration in each direction", async () => {
  await using broker = await BrokerProcess.start(oneDatabase);
  const { directory, database } = broker.place;
  const [snapshotDir, moved] = [`${directory}/snapshots`, `${directory}/moved.db`];
  const scenario = new ExactlyOnceScenario();
  const moves = [
    {
      args: ["--sqlite-to-snapshots", database, snapshotDir],
      next: (place: Place) =>
        configurationText(place, { channels: CHANNELS, provider: "memory", snapshotDir }),
    },
    {
      args: ["--snapshots-to-sqlite", snapshotDir, moved],
      next: (place: Place) => oneDatabase({ ...place, database: moved }),
    },
  ];
  for (const { args, next } of moves) {
    using _reader = await scenario.leaveOpen(broker.port);
    await broker.stop();
    const outcome = await runToEnd(args);
    assert.equal(outcome.code, 0, outcome.stdout + outcome.stderr);
    broker.configure(next);
    await broker.startAgain();
    await scenario.check(broker.port);
  }
});
