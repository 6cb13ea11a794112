import assert from "node:assert/strict";
import {
  BrokerProcess,
  configurationText,
  type Place,
  runToEnd,
} from "../support/broker_process.ts";
import { left, published, subscribed, takenAll } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { text } from "../support/house.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { connect } from "../wire/delivery/passed_sessions.ts";

const CHANNELS = "log: {type: append, retention_bytes: 4KiB, upgrade_qos: true}";
const configuration = (place: Place) => configurationText(place, { channels: CHANNELS });

Deno.test("D11.40 a session and its gap outlast kills and a salvage", async () => {
  await using broker = await BrokerProcess.start(configuration);
  using reader = await connect(broker, "reader");
  await subscribed(reader.client, "log/a", 2);
  await subscribed(reader.client, "set");
  using writer = await WireClient.connected(broker.port);
  await published(writer, "log/a", "in flight");
  const { packetId } = await reader.client.expectPublish("log/a", "in flight");
  await left(reader.client);
  await published(writer, "log/a", "x".repeat(5_000));
  await until("retention", () => {
    using database = openDatabase(broker.database, { readOnly: true });
    return database.prepare("SELECT floor FROM channels WHERE name = 'log'").get()!.floor === 3;
  });
  await published(writer, "log/a", "left");
  await published(writer, "set", "queued");
  await broker.restart("kill");
  await broker.kill();

  const database = `${broker.directory}/salvaged.db`;
  const salvage = await runToEnd(["--salvage", broker.database, database]);
  assert.equal(salvage.code, 0, salvage.stdout + salvage.stderr);
  broker.configure((place) => configuration({ ...place, database }));
  await broker.startAgain();
  using back = await connect(broker, "reader");
  assert.deepEqual([back.present, back.gaps], [true, ["log"]]);
  await back.client.expectPubrel(packetId);
  await back.client.pubcomp(packetId);
  assert.deepEqual((await takenAll(back.client, 2)).map(text).sort(), ["left", "queued"]);
  await broker.line(/resumes at the floor.* position=1 floor=3/);
});
