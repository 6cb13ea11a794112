/** Positions and holds in PostgreSQL, across a kill. */
import assert from "node:assert/strict";
import { BridgeSite, Ear, numbered, publish } from "../../bridge/sites.ts";
import { fill } from "../../http/records/reading.ts";
import { held, left, subscribed, taken } from "../../support/clients.ts";
import { WireClient } from "../../support/wire.ts";
import { PostgresServer, serverOfFile } from "./support/server.ts";

const server = await serverOfFile("debian");

Deno.test("D5.25 D11.26 a device keeps its session over others' retention, and reuses a held identifier", async () => {
  await using site = await BridgeSite.start({
    url: server.url,
    channels: "log: {type: append, retention_bytes: 4KiB}",
  });
  const session = { clientId: "pump", cleanStart: false, properties: { sessionExpiry: 600 } };
  const before = await WireClient.connected(site.port, session);
  await subscribed(before, "log/pump");
  await held(before, "up/x", "old", 1);
  await left(before);
  await publish(site, ...numbered(20, () => `log/valve=${"x".repeat(1_000)}`));
  await site.said(/"retention removed records"/);
  await site.crash();
  await publish(site, "log/pump=stop");
  using ear = await Ear.at(site, "up/x");
  using after = await WireClient.connected(site.port, session);
  await taken(after, "log/pump", "stop");
  await held(after, "up/x", "new", 1);
  await after.pubrel(1);
  assert.deepEqual(await ear.upTo(["up/x=new"]), ["up/x=new"]);
});

Deno.test("a damaged page of old records refuses neither new ones nor a start", async () => {
  await using damaged = await PostgresServer.start("debian");
  await using site = await BridgeSite.start({ url: damaged.url });
  const store = async (count: number) => {
    using client = await WireClient.connected(site.port);
    await fill(client, count, () => "log/a");
  };
  await store(1_000);
  await site.broker.stop();
  await damaged.sql("saguin", "CHECKPOINT");
  const [[path]] = await damaged.sql(
    "saguin",
    "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('records')",
  );
  await damaged.kill();
  Deno.writeFileSync(path, Deno.readFileSync(path).fill(0xff, 3 * 8192, 4 * 8192));
  await damaged.startAgain();
  await site.broker.startAgain();
  await store(1_300);
  await site.said(/cannot index damaged records/);
  await site.crash();
  await store(100);
});
