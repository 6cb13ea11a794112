/** What tx.commit promises of the store. */
import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";
import { until } from "../../support/wait.ts";
import {
  declareAll,
  holds,
  persistent,
  storedMessages,
  TX_COMMIT,
  TX_SELECT,
} from "../support/shortcuts.ts";

/** A client that has acknowledged a job and published two results, and has not committed that. */
async function halfWay(house: AmqpHouse) {
  const client = await house.client({ properties: {} });
  await declareAll(client, { jobs: {}, results: {} });
  await client.send(persistent("jobs", "job"));
  await client.call(TX_SELECT, "tx.select-ok");
  const { delivery } = await client.get("jobs");
  await client.send(amqp.ack(1, delivery), persistent("results", "a"), persistent("results", "b"));
  return client;
}

Deno.test("A67 publishes and acknowledgements are one transaction, though the client goes meanwhile", async () => {
  await using house = await AmqpHouse.open();
  using client = await halfWay(house);
  const gate = house.house.faults.hold("submit");
  await client.send(TX_COMMIT);
  await until("the commit to wait", () => gate.waiting === 1);
  client.cut();
  await house.connections(0);
  // The removal must not depend on a later write.
  house.amqp.host.store.settle = () => Promise.resolve();
  gate.open();
  await holds(house, "results", 2);
  assert.deepEqual(storedMessages(house), ["results:a", "results:b"]);
  assert.equal(house.amqp.host.queues.get("jobs")!.messageCount, 0);
});

for (const cause of ["a full queue", "a failing store"]) {
  Deno.test(`A67 ${cause} fails all of a commit`, async () => {
    const full = cause === "a full queue";
    await using house = await AmqpHouse.open({ amqp: full ? "max_ready: 1" : "" });
    using client = await halfWay(house);
    if (!full) house.house.faults.refuse("submit", "failed", 1);
    await client.send(TX_COMMIT);
    await (full ? client.expectChannelClose(406) : client.expectClose(541));
    await holds(house, "jobs", 1);
    assert.deepEqual(storedMessages(house), ["jobs:job"]);
    assert.equal(house.amqp.host.queues.get("results")!.messageCount, 0);
  });
}

Deno.test("A67 what waits for a commit is bounded", async () => {
  await using house = await AmqpHouse.open({ amqp: "max_message_size: 1MiB" });
  using client = await halfWay(house);
  for (let i = 0; i < 170; i++) await client.send(persistent("results", "x".repeat(100_000)));
  await client.expectClose(506);
});
