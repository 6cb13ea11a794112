import assert from "node:assert/strict";
import { durable, published, readerOn, subscribed, taken } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

Deno.test("N35 QoS 0 rows and retained values wait for one deadline", async (t) => {
  await using house = await House.open({
    provider: "sqlite",
    broker: "retained: {qos0_commit_interval: 2s}",
    ingest: "routes: [{filter: row/#, table: readings, qos0_commit_interval: 2s}, " +
      "{filter: prompt, table: prompt}]",
  });
  const { broker, configuration } = house;
  using client = await readerOn(house, "sensor", "#", 0);
  using writer = await house.client();
  const send = async (topic: string, payload: string, options = {}) => {
    await published(writer, topic, payload, { qos: 0, retain: true, ...options });
    await taken(client, topic, payload);
  };
  const waiting = () => house.providers.get("store")!.statistics().waitingEntries;
  const rows = () => house.rows("SELECT _id FROM readings").length;

  for (
    const [what, topic, retain, written] of [
      ["rows", "row/a", false, rows],
      ["retained values", "state", true, () => broker.retained.next()],
    ] as const
  ) {
    await t.step(`steady traffic cannot postpone the commit of ${what}`, async () => {
      for (let round = 0; round < 2; round++) {
        const before = written();
        for (let i = 0; i < 4; i++) {
          await send(topic, `${i}`, { retain });
          assert.equal(written(), before);
          await house.time.pass(500);
        }
        await house.settled();
        assert.equal(written(), before + (retain ? 1 : 4));
      }
    });
  }
  await t.step("a new subscriber gets the newest value without a commit", async () => {
    for (const value of ["1", "2"]) await send("row/a", value);
    using reader = await readerOn(house, "reader", "row/+");
    assert.equal((await taken(reader, "row/a", "2")).retain, true);
    assert.equal(waiting(), 3);
  });
  await t.step("a durable session gets it too", async () => {
    using reader = (await durable(house, "durable")).client;
    await subscribed(reader, "row/+");
    await taken(reader, "row/a", "2");
    await send("row/a", "3");
    await taken(reader, "row/a", "3");
  });
  await t.step("deletions, QoS 1, routes without the key and Wills do not wait", async () => {
    for (
      const [topic, payload, qos] of [
        ["state", "", 0],
        ["state", "1", 1],
        ["prompt", "1", 0],
      ] as const
    ) {
      await send("state", "older");
      await send(topic, payload, { qos });
      await until("the commit", () => waiting() === 0);
    }
    {
      const will = { topic: "state", payload: "gone", qos: 0, retain: true };
      using _device = await house.client({ clientId: "device", will });
    }
    await taken(client, "state", "gone");
    await until("the commit", () => waiting() === 0);
  });
  await t.step("a reload that removes the key commits what waits", async () => {
    await send("state", "1");
    const retained = { ...configuration.retained, qos0CommitIntervalMs: undefined };
    broker.reconfigure({ ...configuration, retained }, undefined);
    await until("the commit", () => waiting() === 0);
    await send("state", "2");
    await until("the commit", () => waiting() === 0);
    broker.reconfigure(configuration, undefined);
  });
  await t.step("nothing waits after the stop", async () => {
    await send("row/a", "1");
    house.ingest!.stop();
    await until("the commit", () => waiting() === 0);
    await send("row/a", "2", { retain: false });
    await until("the commit", () => waiting() === 0);
    await send("state", "3");
    await until("the commit", () => waiting() === 0);
  });
});
