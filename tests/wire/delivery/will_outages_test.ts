/** Wills while storage is away, and after a restart. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../../src/storage/contract.ts";
import {
  durable,
  left,
  nothingMore,
  published,
  readerOn,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { House, overBoth, testsWith } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const config = { channels: "log: {type: append}\nstate: {type: latest}" };
const test = testsWith(config);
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
    test(`D19.17 the Will of ${session} on ${topic} comes once storage is back`, async (house) => {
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
    test(`D19.17 the waiting Will of ${session} that returns ${order}`, async (house) => {
      using watcher = await readerOn(house, "watcher", "log/pump");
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
    });
  }
}

test("D19.17 a retained QoS 0 Will is passed on once, and stored when the disk has room", async (house) => {
  using watcher = await readerOn(house, "watcher", "plain/pump", 0);
  await dieDuringOutage(house, "plain/pump", 0, "disk", 0);
  await taken(watcher, "plain/pump", "offline");
  await house.time.pass(3_000);
  await nothingMore(watcher);
  house.faults.relent("submit");
  await house.time.pass(1_000);
  await until("the retained value", () => house.broker.retained.size() === 1);
});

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
    `a Keep Alive of ${keepAlive} and a will_grace of ${grace} wait ${waitsMs} ms`,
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

/** Cuts the connection of a clean session while every publish finds storage at `max_bytes`. */
async function dieAtMaxBytes(house: House, clientId: string, topic: string, payload = "offline") {
  const will = { topic, payload, qos: 1, retain: true };
  const client = await house.client({ clientId, will });
  house.faults.refuse("submit", "full");
  client.close();
  await until(
    "the Will to wait",
    () => house.lines(WAITS).some(({ fields }) => fields.client === clientId),
  );
}

async function roomReturns(house: House): Promise<void> {
  house.faults.relent("submit");
  await house.time.pass(2_000);
  await house.settled();
}

for (const topic of ["log/pump", "state/pump", "plain/pump"]) {
  test(`D19.17 a Will on ${topic} that waits for room does not follow its device's "online"`, async (house) => {
    using watcher = await readerOn(house, "watcher", topic);
    await dieAtMaxBytes(house, "random-1", topic);
    const will = { topic, payload: "offline", qos: 1, retain: true };
    using pump = await house.client({ clientId: "random-2", will });
    house.faults.relent("submit");
    await published(pump, topic, "online", { retain: true });
    await roomReturns(house);
    await taken(watcher, topic, "online");
    await nothingMore(watcher);
  });
}

for (const topic of ["state/pump", "plain/pump"]) {
  test(`D19.17 a Will that waits for room replaces nobody's newer value of ${topic}`, async (house) => {
    using watcher = await readerOn(house, "watcher", topic);
    await dieAtMaxBytes(house, "pump", topic);
    using other = await house.client({ clientId: "without-a-will" });
    house.faults.relent("submit");
    await published(other, topic, "replaced", { retain: true });
    await roomReturns(house);
    await taken(watcher, topic, "replaced");
    await nothingMore(watcher);
  });
}

test("D19.17 a Will that waits for room outlasts another device's news", async (house) => {
  using watcher = await readerOn(house, "watcher", "log/all");
  await dieAtMaxBytes(house, "a", "log/all", "a is offline");
  using b = await house.client({ clientId: "b", will: { topic: "log/all", payload: "b is gone" } });
  house.faults.relent("submit");
  await published(b, "log/all", "b is online");
  await roomReturns(house);
  await taken(watcher, "log/all", "b is online");
  await taken(watcher, "log/all", "a is offline");
});

test("D19.17 a short visit of its client ends a Will's wait for room", async (house) => {
  using watcher = await readerOn(house, "watcher", "state/#");
  for (const id of ["dead", "sleepy"]) await dieAtMaxBytes(house, id, `state/${id}`);
  await left(await house.client({ clientId: "sleepy" }));
  await until("the end", () => house.broker.sessions.get("sleepy") === undefined);
  await roomReturns(house);
  await taken(watcher, "state/dead", "offline");
  await nothingMore(watcher);
});

Deno.test("D19.17 a Will is not repeated in its channel while its table is at max_bytes", async () => {
  await using house = await House.open({
    ...config,
    provider: "memory",
    otherProviders: ({ database }) => `tables: {type: sqlite, file_path: ${database}}`,
    ingest: "storage: tables\nroutes: ['log/#:readings']",
  });
  house.providers.get("tables")!.submit = (entry) =>
    queueMicrotask(() => entry.settled(new StorageFailure("full", "at max_bytes")));
  using watcher = await readerOn(house, "watcher", "log/pump");
  const will = { topic: "log/pump", payload: "offline", qos: 1 };
  (await house.client({ clientId: "pump", will })).close();
  await taken(watcher, "log/pump", "offline");
  for (let second = 0; second < 3; second++) {
    await house.time.pass(1_000);
    await house.settled();
  }
  await nothingMore(watcher);
  assert.equal(house.lines("a Will could not be published").length, 1);
});

const providerKeys = "publish_commit_interval: 2ms\npublish_commit_max_records: 1000";

for (const failure of ["full", "disk", "failed"] as const) {
  for (const qos of [0, 1, 2]) {
    Deno.test(`D19.17 a retained QoS ${qos} Will comes once, if its write is ${failure}`, async () => {
      await using house = await House.open({ ...config, provider: "sqlite", providerKeys });
      const topic = "plain/pump";
      using watcher = await readerOn(house, "watcher", topic, 0);
      using member = await readerOn(house, "member", `$share/group/${topic}`, 0);
      const will = { topic, payload: "offline", qos, retain: true };
      const pump = await house.client({ clientId: "pump", will });
      house.faults.refuse("submit", failure);
      pump.close();
      await until("the first attempt", () => house.lines(WAITS).length > 0);
      const hear = async () => {
        for (const client of [watcher, member]) await taken(client, topic, "offline");
      };
      const isPassedOn = qos === 0 && failure !== "full";
      if (isPassedOn) await hear();
      using late = await readerOn(house, "late", topic, 0);
      await house.time.pass(2_000);
      await house.settled();
      await roomReturns(house);
      await until("the Will to be stored", async () => {
        await house.time.pass(100);
        return house.counters.willsPublished.get("immediate") === 1;
      });
      if (!isPassedOn) await hear();
      await taken(late, topic, "offline");
      for (const client of [watcher, member, late]) await nothingMore(client);
    });
  }
}
