/** Wills while storage is away, and after a restart. */
import assert from "node:assert/strict";
import { durable, nothingMore, published, subscribed, taken } from "../../support/clients.ts";
import { type House, overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const config = { channels: "log: {type: append}\nstate: {type: latest}" };
const WAITS = "a Will waits for its storage; it is tried again every second";

/** Connects the client `pump` with a Will and cuts its connection while every publish is refused. */
async function dieDuringOutage(
  house: House,
  topic: string,
  expiry: number,
  kind: "failed" | "disk" = "failed",
  qos = 1,
) {
  const will = { topic, payload: "offline", qos, retain: true };
  const { client } = await durable(house, "pump", { expiry, will });
  house.faults.refuse("submit", kind);
  client.close();
  await until("the first attempt", () => house.lines(WAITS).length > 0);
  await house.settled();
}

for (const [session, expiry] of [["a kept session", 3_600], ["a clean session", 0]] as const) {
  for (const topic of ["log/pump", "state/pump", "plain/pump"]) {
    overBoth(`D19.17 the Will of ${session} on ${topic} comes once storage is back`, config, async (
      house,
    ) => {
      using watcher = (await durable(house, "watcher")).client;
      await subscribed(watcher, topic);
      await dieDuringOutage(house, topic, expiry, topic === "log/pump" ? "disk" : "failed");
      await house.time.pass(3_000);
      await nothingMore(watcher);
      house.faults.relent("submit");
      await house.time.pass(1_000);
      await taken(watcher, topic, "offline");
      await house.time.pass(3_000);
      await nothingMore(watcher);
      assert.equal(house.counters.willsPublished.get("immediate"), 1);
    });
  }

  overBoth(`D19.17 a kill loses no Will of ${session} that waits, and repeats none`, config, async (
    house,
  ) => {
    const storedWills = async () => {
      await using next = await house.killed();
      await next.time.pass(60_000);
      await next.settled();
      return next.rows("SELECT topic FROM records WHERE channel = 'log'").length;
    };
    await dieDuringOutage(house, "log/pump", expiry);
    assert.equal(await storedWills(), 1);
    house.faults.relent("submit");
    await until("the record to lose its Will", async () => {
      await house.time.pass(1_000);
      return house.rows("SELECT 1 FROM sessions WHERE will IS NOT NULL").length === 0;
    });
    assert.equal(await storedWills(), 1);
  }, ["sqlite"]);

  for (const backFirst of [true, false]) {
    const order = backFirst
      ? "comes before what it says next"
      : "is dropped if storage is still away";
    overBoth(
      `D19.17 the waiting Will of ${session} that returns ${order}`,
      config,
      async (house) => {
        using watcher = await house.client({ clientId: "watcher" });
        await subscribed(watcher, "log/pump");
        await dieDuringOutage(house, "log/pump", expiry);
        if (backFirst) house.faults.relent("submit");
        using pump = (await durable(house, "pump", { expiry })).client;
        house.faults.relent("submit");
        await published(pump, "log/pump", "online");
        await house.time.pass(3_000);
        if (backFirst) await taken(watcher, "log/pump", "offline");
        await taken(watcher, "log/pump", "online");
        await nothingMore(watcher);
        assert.equal(house.lines("a Will could not be published").length, backFirst ? 0 : 1);
      },
    );
  }
}

overBoth(
  "D19.17 a retained QoS 0 Will is passed on once, and stored when the disk has room",
  config,
  async (
    house,
  ) => {
    using watcher = await house.client({ clientId: "watcher" });
    await subscribed(watcher, "plain/pump", 0);
    await dieDuringOutage(house, "plain/pump", 0, "disk", 0);
    await taken(watcher, "plain/pump", "offline");
    await house.time.pass(3_000);
    await nothingMore(watcher);
    house.faults.relent("submit");
    await house.time.pass(1_000);
    await until("the retained value", () => house.broker.retained.size() === 1);
  },
);

for (
  const [keepAlive, grace, waitsMs] of [
    [1, undefined, 5_000],
    [20, undefined, 30_000],
    [600, undefined, 60_000],
    [0, undefined, 60_000],
    [1, "10s", 1_500],
    [600, "10s", 10_000],
    [0, "120s", 120_000],
  ] as const
) {
  const broker = grace && `session: {will_grace: ${grace}}`;
  overBoth(
    `D19.18 a Keep Alive of ${keepAlive} and a will_grace of ${grace} wait ${waitsMs} ms`,
    { broker, snapshots: true },
    async (house) => {
      const will = { topic: "gone", payload: "w" };
      using _kept = (await durable(house, "kept", { keepAlive, will })).client;
      using _clean = await house.client({ clientId: "clean", keepAlive, will });
      await house.restart();
      using watcher = await house.client({ clientId: "watcher", keepAlive: 0 });
      await subscribed(watcher, "gone");
      await house.time.pass(waitsMs - 1);
      await nothingMore(watcher);
      await house.time.pass(1);
      await taken(watcher, "gone", "w");
      await taken(watcher, "gone", "w");
    },
  );
}
