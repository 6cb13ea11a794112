import assert from "node:assert/strict";
import {
  BrokerProcess,
  configurationText,
  type Place,
  runToEnd,
} from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";
import { openDatabase } from "../support/database.ts";

const withPages = (size: number) => (place: Place) =>
  configurationText(place, { providerKeys: `page_size: ${size}`, channels: "log: {type: append}" });

Deno.test("with page_size 512 a lone publish adds under 3 KB to the log, and the file keeps that size", async () => {
  await using broker = await BrokerProcess.start(withPages(512));
  using client = await WireClient.open(broker.port);
  await client.connect({ clientId: "sensor" });
  await client.expectConnack();
  const logBytes = () => Deno.statSync(broker.database + "-wal").size;
  const before = logBytes();
  for (let i = 0; i < 100; i++) await published(client, "log/hall", "20.5");
  assert.ok(logBytes() - before < 100 * 3_000, `${logBytes() - before} bytes`);
  await published(client, "log/camera", "x".repeat(100_000));
  await broker.kill();

  broker.configure(withPages(4096));
  await broker.startAgain();
  await broker.stop();
  const database = openDatabase(broker.database);
  const found = database.prepare(
    "SELECT page_size, sum(length(payload)) AS bytes FROM pragma_page_size, records WHERE channel = 'log'",
  ).get();
  database.close();
  assert.deepEqual({ ...found }, { page_size: 512, bytes: 100_400 });
  assert.equal((await runToEnd(["--check-storage", broker.database])).code, 0);
});

Deno.test("a new database has small pages, and a migration to snapshots and back keeps another size", async () => {
  for (const [size, text] of [[2048, configurationText], [512, withPages(512)]] as const) {
    await using broker = await BrokerProcess.start(text);
    using client = await WireClient.connected(broker.port, {
      clientId: "sensor",
      properties: { sessionExpiry: 600 },
    });
    await published(client, "log/hall", "20.5");
    await broker.stop();
    const [snapshots, back] = [`${broker.directory}/snapshots`, `${broker.directory}/back.db`];
    assert.equal((await runToEnd(["--sqlite-to-snapshots", broker.database, snapshots])).code, 0);
    assert.equal((await runToEnd(["--snapshots-to-sqlite", snapshots, back])).code, 0);
    const database = openDatabase(back);
    assert.equal(database.prepare("PRAGMA page_size").get()!.page_size, size);
    database.close();
  }
});
