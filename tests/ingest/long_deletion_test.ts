import assert from "node:assert/strict";
import { WireClient } from "../support/wire.ts";
import { IngestPlant, readings } from "./plant.ts";
import { openDatabase } from "../support/database.ts";

Deno.test("a deletion and a publish outlast a write lock of 20 s, and the deletion answers 202", async () => {
  await using plant = await IngestPlant.start({ ingest: readings() });
  await plant.publish([["plant/a/gone", "1"]]);
  using client = await WireClient.connected(plant.broker.port, { keepAlive: 0 });
  using other = openDatabase(plant.broker.database);
  other.exec("BEGIN IMMEDIATE");
  await client.publish({ topic: "plant/a/kept", payload: "2", qos: 1, packetId: 1 });
  const { status, body } = await plant.request("ingest/readings?device=gone", "DELETE");
  other.exec("COMMIT");
  assert.deepEqual([status, JSON.parse(body)], [202, { done: false }]);
  await client.expectPuback(1);
  await plant.broker.line(/a deletion is done.* rows=1/);
  assert.deepEqual(plant.sql("SELECT device FROM readings"), [{ device: "kept" }]);
});
