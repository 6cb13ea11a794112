/** The retained messages whose topics a channel claims are kept for a day, and nobody gets them. */
import assert from "node:assert/strict";
import { ReadPool } from "../../../src/storage/database/requests/read_pool.ts";
import {
  left,
  nothingMore,
  published,
  publishedTwice,
  subscribed,
  takenAll,
} from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { House, overBoth, text } from "../../support/house.ts";
import { command } from "../../support/same_thread.ts";
import { DAY, HOUR, InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";

const SITE = { snapshots: true } as const;
const RETAIN = { retain: true };
const NONE = "other: {type: append}";
const CHANNELS = "log: {type: append, start: tail}\njobs: {type: queue}\n" +
  "state: {type: latest, retention_period: 7d}";

async function retain(house: House, ...topics: string[]): Promise<void> {
  using client = await house.client();
  for (const topic of topics) await published(client, topic, "old", RETAIN);
  await left(client);
}

async function expectValues(house: House, ...topics: string[]): Promise<void> {
  using client = await house.client();
  await subscribed(client, "#");
  const values = await takenAll(client, topics.length);
  assert.deepEqual(
    values.map((each) => `${each.topic} ${text(each)}`).sort(),
    topics.map((each) => `${each} old`),
  );
  await nothingMore(client);
  await left(client);
}

function restartWith(house: House, channels: string): Promise<void> {
  house.change({ channels });
  return house.restart();
}

const waiting = (house: House) =>
  Array.from(
    house.broker.deletions.problems(),
    ({ text }) => /\d+ topics? that channel \w+/.exec(text)![0],
  ).sort();

overBoth(
  "claimed retained messages are hidden, and return without the channel",
  SITE,
  async (house) => {
    await retain(house, "jobs/a", "log/a", "state/aged");
    await house.restart(8 * DAY);
    await retain(house, "plain", "state/a");
    await restartWith(house, CHANNELS);
    await house.restart(2 * DAY);
    assert.deepEqual(
      waiting(house),
      ["jobs", "log", "state"].map((name) => `1 topic that channel ${name}`),
    );
    await expectValues(house, "plain", "state/a");
    await restartWith(house, NONE);
    assert.deepEqual(waiting(house), []);
    await expectValues(house, "jobs/a", "log/a", "plain", "state/a", "state/aged");
  },
);

overBoth(
  "a newer retained publish or a clearing removes a claimed message",
  SITE,
  async (house, provider) => {
    const names = ["jobs", "log", "state"];
    for (const name of names) {
      await retain(house, ...["newer", "twice", "cleared", "live"].map((end) => `${name}/${end}`));
    }
    await restartWith(house, CHANNELS);
    using client = await house.client();
    for (const name of names) {
      await published(client, `${name}/live`, "new");
      await publishedTwice(client, `${name}/twice`, "new", RETAIN);
      await published(client, `${name}/cleared`, "", RETAIN);
      await published(client, `${name}/newer`, "new", RETAIN);
    }
    assert.deepEqual(waiting(house), ["1 topic that channel jobs", "1 topic that channel log"]);
    await using killed = provider === "sqlite" ? await house.killed() : undefined;
    await restartWith(killed ?? house, NONE);
    await expectValues(killed ?? house, "jobs/live", "log/live");
  },
);

overBoth("a restart continues the day, and a wider filter begins it again", SITE, async (house) => {
  await retain(house, "jobs/a", "log/a", "state/a", "wider/a");
  await restartWith(house, CHANNELS);
  await house.time.leap(23 * HOUR);
  await restartWith(house, CHANNELS.replace("start:", 'filter: "{log,wider}/#", start:'));
  await house.time.leap(HOUR);
  await until("the deletion", () => house.broker.retained.size() === 2);
  assert.deepEqual(waiting(house), ["2 topics that channel log"]);
  await expectValues(house, "state/a");
  await restartWith(house, NONE);
  await expectValues(house, "log/a", "wider/a");
});

Deno.test("a restart within the day needs no read for each kept message", async () => {
  await using server = await InProcessServer.start();
  const fill = async (level: string) => {
    await server.publish(...Array.from({ length: 300 }, (_, n) => [`${level}/${n}`, "1", RETAIN]));
  };
  await fill("state/aged");
  await server.restart(8 * DAY);
  for (const level of ["log", "jobs", "state"]) await fill(level);
  await server.reload({ channels: CHANNELS });
  const { read } = ReadPool.prototype;
  using _ = { [Symbol.dispose]: () => ReadPool.prototype.read = read };
  let reads = 0;
  ReadPool.prototype.read = function (...request) {
    reads++;
    return read.apply(this, request);
  };
  await server.restart();
  assert.ok(reads > 0 && reads < 100, `${reads} reads`);
  assert.deepEqual(
    waiting(server),
    ["jobs", "log", "state"].map((name) => `300 topics that channel ${name}`),
  );
  const { store } = server.broker.routes.channel("state");
  assert.deepEqual([store.size(), store.next()], [300, 301]);
});

Deno.test("a restart within the day replaces a copy that fails its checksum", async () => {
  await using house = await House.open();
  await retain(house, "state/a", "state/b");
  await restartWith(house, CHANNELS);
  {
    using database = openDatabase(house.database);
    database.exec(
      "UPDATE latest_values SET payload = x'6f6c65' WHERE channel = 'state' AND topic = 'state/b'",
    );
  }
  await house.restart();
  await expectValues(house, "state/a", "state/b");
});

overBoth("a claimed message that has expired is neither kept nor copied", SITE, async (house) => {
  using client = await house.client();
  const properties = { messageExpiry: 60 };
  for (const topic of ["log/a", "state/a"]) {
    await published(client, topic, "1", { ...RETAIN, properties });
  }
  house.change({ channels: CHANNELS });
  await house.restart(HOUR);
  assert.deepEqual([waiting(house), house.broker.routes.channel("state").store.next()], [[], 1]);
});

overBoth("messages move into a latest channel without room to keep them twice", {
  ...SITE,
  providerKeys: "max_bytes: 3MiB",
  limits: "max_message_size: 4KiB",
}, async (house) => {
  using client = await house.client();
  for (let n = 0; n < 600; n++) await published(client, `state/${n}`, "x".repeat(3_000), RETAIN);
  await restartWith(house, CHANNELS);
  assert.equal(house.broker.retained.size(), 0);
  assert.equal(house.broker.providers.get("store")!.latest("state").size(), 600);
}, ["memory"]);

Deno.test("after a reload, the operator decides what becomes of claimed messages", async () => {
  await using server = await InProcessServer.start();
  await server.publish(
    ...["log", "jobs", "state"].map((name) => [`${name}/a`, "1", RETAIN] as const),
  );
  await server.restart(8 * DAY);
  const stored = (name = "$saguin/retained") =>
    server.sql(`SELECT topic FROM latest_values WHERE channel = '${name}' ORDER BY topic`).join();
  server.configure({ channels: CHANNELS });
  const { stderr } = await command("--check-config", server.file);
  assert.match(stderr, /channel log would delete 1 retained .* waits for up to a day/);
  await server.reload({});
  assert.equal((await server.problems("delayed_deletion")).length, 3);
  assert.equal(await server.act("delete-retained", { topic: "jobs/a" }), 404);

  await server.reload({ channels: CHANNELS.replace("7d", "none") });
  await until("the move", async () => (await server.problems("delayed_deletion")).length === 2);
  assert.equal(stored("state"), "state/a");
  assert.equal(await server.act("delete-now", { subject: "retained:log" }), 200);
  assert.equal(stored(), "jobs/a,state/a");

  await server.reload({ delayDeletions: false });
  await until("the deletion", () => stored() === "");
  assert.deepEqual(await server.problems("delayed_deletion"), []);
  assert.equal(stored("state"), "state/a");
});

overBoth("a publish that its channel refuses leaves the claimed message", {
  ...SITE,
  limits: "max_message_size: 4KiB",
}, async (house) => {
  await retain(house, "jobs/a");
  await restartWith(house, "jobs: {type: queue, max_bytes: 64KiB}");
  using client = await house.client();
  const send = async (topic: string) => {
    await client.publish({ topic, payload: "x".repeat(4_000), qos: 1, packetId: 1, ...RETAIN });
    return (await client.expect("puback")).reasonCode;
  };
  while (await send("jobs/other") === 0);
  assert.equal(await send("jobs/a"), 0x97);
  await house.broker.claimed.settle();
  assert.deepEqual(waiting(house), ["1 topic that channel jobs"]);
  await restartWith(house, NONE);
  await expectValues(house, "jobs/a");
});

overBoth("a publish to a channel in another provider removes the claimed message", {
  ...SITE,
  otherProviders: () => "second: {type: memory, snapshot_dir: none}",
}, async (house) => {
  await retain(house, "log/a", "log/b");
  await restartWith(house, "log: {type: append, storage: second}");
  await retain(house, "log/a");
  await restartWith(house, NONE);
  await expectValues(house, "log/b");
}, ["sqlite"]);
