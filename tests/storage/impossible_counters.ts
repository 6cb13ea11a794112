import assert from "node:assert/strict";
import type { OperatedPlant } from "../operations/plant.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

/** @param sql runs a statement on the database of the stopped broker */
export async function assertImpossibleCountersRefuse(
  plant: OperatedPlant,
  sql: (text: string) => unknown,
) {
  const { broker } = plant;
  await broker.stop();
  await sql("UPDATE channels SET floor = 1000 WHERE name = 'readings'");
  await broker.startAgain();
  using client = await WireClient.connected(plant.port);
  await until(
    "the problem",
    async () => {
      await client.publish({ topic: "plant/a/readings", payload: "1", qos: 1, packetId: 1 });
      await client.publish({ topic: "other", payload: "1", qos: 1, packetId: 2, retain: true });
      assert.ok((await client.expect("puback")).reasonCode >= 0x80);
      assert.ok((await client.expect("puback")).reasonCode < 0x80);
      return (await plant.read("overview/status")).problems.some(({ kind }) => kind === "storage");
    },
    undefined,
    200,
  );
  await broker.line(/ERROR.*readings.* impossible counters \(floor 1000, next offset 2\b/);
  await broker.stop();
  assert.equal((await sql("SELECT 1 FROM records WHERE channel = 'readings'")).length, 0);
}
