import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { fill, kept } from "../../bench/support/traffic.ts";
import { BadLink } from "../bridge/peers.ts";
import { examples } from "../manual/pages.ts";
import {
  BrokerProcess,
  configurationText,
  executable,
  runToEnd,
} from "../support/broker_process.ts";
import { left, subscribed, taken } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import {
  assertFormerChannels,
  erase,
  problemsOf,
  restartWith,
  setChannels,
} from "./former_channels.ts";
import { by, OperatedPlant, PASSWORD } from "./plant.ts";

const ORDERS = "orders: {type: append, filter: orders/#}";
const OTHER = "other: {type: latest, filter: other/#}";

async function assertSound(path: string): Promise<void> {
  const { code, stdout, stderr } = await runToEnd(["--check-storage", path]);
  assert.equal(code, 0, stdout + stderr);
  assert.doesNotMatch(stdout + stderr, /missing/);
}

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`05 17.50, 05 17.51 former channels and deleted dead letters in ${provider}`, (t) =>
    assertFormerChannels(
      t,
      { provider },
      ({ broker }) =>
        assertSound(provider === "sqlite" ? broker.database : `${broker.directory}/snapshots`),
    ));
}

Deno.test("05 17.50 a new bridge does not get a purged dead letter, also after a kill", async () => {
  await using peer = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "letters: {type: append}" })
  );
  using link = new BadLink(peer);
  link.open = false;
  await using plant = await OperatedPlant.open({
    channels: "welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}",
  });
  const { broker } = plant;
  const auditor = await kept(plant.port, "auditor");
  await subscribed(auditor, "shop/__dlq/#");
  await left(auditor);
  await plant.failJobs(3);
  assert.deepEqual(await plant.act("purge-dead-letters", { queue: "welds", id: 2 }), [200, 1]);
  await broker.stop();
  const text = Deno.readTextFileSync(broker.configurationPath);
  broker.configure(() =>
    `${text}\nbridges: {up: {peer: "tcp://127.0.0.1:${link.port}", client_id: up, ` +
    "topics: [{direction: out, filter: shop/__dlq/#, topic: letters/$#}]}}\n"
  );
  await broker.startAgain();
  await broker.kill();
  link.open = true;
  await broker.startAgain();
  using reader = await WireClient.connected(peer.port);
  await subscribed(reader, "letters/#");
  for (const n of [1, 3]) await taken(reader, `letters/${n}`);
});

Deno.test("05 17.50 a bridge that has read a dead letter ahead does not send it after its purge", async () => {
  await using peer = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "letters: {type: append}" })
  );
  using link = new BadLink(peer);
  link.open = false;
  await using plant = await OperatedPlant.open({
    channels: "welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}",
    more: `bridges: {up: {peer: "tcp://127.0.0.1:${link.port}", client_id: up, ` +
      "topics: [{direction: out, filter: shop/__dlq/#, topic: letters/$#}]}}\n",
  });
  await plant.failJobs(3);
  assert.deepEqual(await plant.act("purge-dead-letters", { queue: "welds", id: 2 }), [200, 1]);
  link.open = true;
  using reader = await WireClient.connected(peer.port);
  await subscribed(reader, "letters/#");
  for (const n of [1, 3]) await taken(reader, `letters/${n}`);
});

Deno.test("05 17.50 no later reader gets a dead letter that was deleted before its flush", async (t) => {
  const deletions = {
    purge: (plant) => plant.act("purge-dead-letters", { queue: "welds", id: 2 }),
    erasure: (plant) => erase(plant, "shop/2"),
  };
  for (const [name, deletion] of Object.entries(deletions)) {
    await t.step(name, async () => {
      await using plant = await OperatedPlant.open({
        channels: "welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}",
        providerKeys: "flush_interval: 1s",
      });
      // A channel keeps its newest records in memory only while it has a reader.
      using early = await WireClient.connected(plant.port);
      await subscribed(early, "shop/__dlq/#");
      await plant.failJobs(3);
      await deletion(plant);
      using late = await WireClient.connected(plant.port);
      await subscribed(late, "shop/__dlq/#");
      for (const n of [1, 3]) await taken(late, `shop/__dlq/${n}`);
    });
  }
});

Deno.test("05 17.50 over HTTP, not even a reader with an earlier cursor gets a purged dead letter", async () => {
  const port = freePort();
  await using plant = await OperatedPlant.open({
    channels: "welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}",
  });
  await plant.broker.stop();
  const text = Deno.readTextFileSync(plant.broker.configurationPath);
  const http = `broker:\n  http: {listen: {tcp: {address: "127.0.0.1:${port}"}}}\n`;
  plant.broker.configure(() => text.replace("broker:\n", http));
  await plant.broker.startAgain();
  const read = async (query: string) => {
    const url = `http://127.0.0.1:${port}/v1/channels/welds__dlq/records?${query}`;
    const { records, next } = await (await fetch(url)).json();
    return { offsets: records.map(({ offset }) => offset), next };
  };
  await plant.failJobs(3);
  await until("their flush", async () => (await read("from=0")).offsets.length === 3);
  const { next } = await read("from=0&limit=1");
  assert.deepEqual(await plant.act("purge-dead-letters", { queue: "welds", id: 2 }), [200, 1]);
  assert.deepEqual((await read("from=0")).offsets, [1, 3]);
  const later = await read("from=0&limit=1");
  assert.deepEqual((await read(`from=${later.next}`)).offsets, [3]);
  assert.deepEqual((await read(`from=${next}`)).offsets, [3]);
  assert.deepEqual((await read(`from=${next}-p3.1`)).offsets, [3], "a cursor of 0.9.0");
  await plant.failJobs(1);
  assert.deepEqual(await plant.act("purge-dead-letters", { queue: "welds", id: 4 }), [200, 1]);
  const between = await read("from=0&limit=1");
  assert.deepEqual(await plant.act("purge-dead-letters", { queue: "welds", id: 3 }), [200, 1]);
  assert.deepEqual((await read(`from=${between.next}`)).offsets, []);
});

Deno.test("05 17.50 an erasure of the oldest dead letter leaves the floor where it is", async () => {
  await using plant = await OperatedPlant.open({
    channels: "welds: {type: queue, filter: shop/#, retry: {max_attempts: 1}}",
  });
  await plant.failJobs(2);
  assert.equal((await erase(plant, "shop/1")).records, 1);
  const { floor, rows } = await plant.read("messages/channel?channel=welds__dlq", by("historian"));
  assert.deepEqual([floor, rows.map(({ offset }) => offset)], [1, [2]]);
});

Deno.test("05 17.51 what a moved channel leaves is dropped by its provider, or named", async () => {
  const inCold = (line: string) => line.replace("}", ", storage: cold}");
  await using plant = await OperatedPlant.open({
    channels: inCold(ORDERS),
    otherProviders: ({ directory }) => `cold: {type: sqlite, file_path: ${directory}/cold.db}`,
  });
  await fill(plant.port, 0, 5, (i) => `orders/${i}`);
  await restartWith(plant, ORDERS);
  assert.deepEqual(await problemsOf(plant, "former_channel"), ["orders"]);
  const [{ channel, provider }] = (await erase(plant, "orders/1")).skipped;
  assert.deepEqual([channel, provider], ["orders", "cold"]);
  assert.deepEqual(await plant.act("drop-channel", { channel, provider }), [409, 0]);

  await restartWith(plant, ORDERS, inCold(OTHER));
  await fill(plant.port, 0, 3, (i) => `orders/${i}`);
  assert.deepEqual(await plant.act("drop-channel", { channel }), [409, 0]);
  assert.deepEqual(await plant.act("drop-channel", { channel, provider: "store" }), [409, 0]);
  assert.deepEqual(await plant.act("drop-channel", { channel, provider }), [200, 1]);
  assert.deepEqual(await problemsOf(plant, "former_channel"), []);
  assert.deepEqual(await plant.column("overview/channels?filter=orders", "records"), [3]);
});

Deno.test("05 17.51 an unused provider that cannot be read is logged, and named by a deletion", async () => {
  await using plant = await OperatedPlant.open({
    channels: ORDERS,
    otherProviders: ({ directory }) => `cold: {type: sqlite, file_path: ${directory}/cold.db}`,
  });
  assert.equal((await erase(plant, "orders/1")).skipped, undefined);
  Deno.writeTextFileSync(`${plant.broker.directory}/cold.db`, "garbled ".repeat(200));
  await restartWith(plant, ORDERS);
  const [{ channel, provider }] = (await erase(plant, "orders/1")).skipped;
  assert.deepEqual([channel, provider], [undefined, "cold"]);
  await plant.broker.line(/WARN.*cannot read a provider that nothing uses.*provider=cold/);
});

Deno.test("05 17.51 a deletion names an unused PostgreSQL server, for which no start waits", async () => {
  await using plant = await OperatedPlant.open({
    channels: ORDERS,
    otherProviders: () =>
      `spare: {type: postgresql, url: "postgres://a@127.0.0.1:${freePort()}/a"}`,
  });
  const [{ channel, provider }] = (await erase(plant, "orders/1")).skipped;
  assert.deepEqual([channel, provider], [undefined, "spare"]);
});

Deno.test("05 17.51 a killed drop can be repeated, and a peer gets the next channel whole", async () => {
  await using peer = await BrokerProcess.start((place) =>
    configurationText(place, { channels: ORDERS })
  );
  await using plant = await OperatedPlant.open({
    channels: `${ORDERS}\nbulk: {type: queue, filter: bulk/#}`,
    more: `bridges: {up: {peer: "tcp://127.0.0.1:${peer.port}", client_id: up, ` +
      "topics: [{direction: out, filter: orders/#, topic: orders/$#}]}}\n",
  });
  using reader = await WireClient.connected(peer.port);
  await subscribed(reader, "orders/#");
  const arrive = async (name: string, count: number) => {
    const got = new Set<string>();
    while (got.size < count) got.add((await taken(reader)).topic);
    assert.ok(got.values().every((topic) => topic.startsWith(`orders/${name}/`)));
  };
  await fill(plant.port, 0, 20, (i) => `orders/old/${i}`);
  await arrive("old", 20);
  await fill(plant.port, 0, 10_000, (i) => `bulk/${i}`);
  await restartWith(plant, OTHER);

  const commits = () => Deno.statSync(`${plant.broker.database}-wal`).size;
  const before = commits();
  const cutOff = plant.act("drop-channel", { channel: "bulk" }).catch(() => "killed");
  await Promise.race([cutOff, until("the drop to write", () => commits() > before + 100_000)]);
  await plant.broker.kill();
  await cutOff;
  await assertSound(plant.broker.database);
  await plant.broker.startAgain();
  for (const channel of await plant.column("overview/former-channels", "channel")) {
    assert.deepEqual(await plant.act("drop-channel", { channel }), [200, 1]);
  }
  {
    using database = new DatabaseSync(plant.broker.database, { readOnly: true });
    const notes = database.prepare(
      "SELECT CAST(payload AS TEXT) ->> 'top' AS top FROM latest_values WHERE topic LIKE '%/orders/sent'",
    ).all();
    assert.deepEqual(notes.map(({ top }) => top), [0], "no old offset counts as sent");
  }

  await restartWith(plant, ORDERS);
  assert.deepEqual(await plant.column("overview/former-channels", "channel"), ["other"]);
  await fill(plant.port, 0, 30, (i) => `orders/new/${i}`);
  await arrive("new", 30);
  assert.deepEqual(await problemsOf(plant, "bridge"), []);
});

Deno.test("05 17.51 the manual's steps rename a channel", async () => {
  await using plant = await OperatedPlant.open({ channels: ORDERS });
  const { broker } = plant;
  const [copy, drop] = examples("rfcs/manual/changing-channels.md")
    .filter(({ heading }) => heading === "Rename or drop a channel")
    .map(({ text }) =>
      text.replaceAll(/sudo |\/etc\/saguin\//g, "").replace(
        "/var/lib/saguin/saguin.db",
        broker.database,
      )
        .replace(/saguin(?= --)/g, executable())
        .replace("admin", `ada:${PASSWORD}`).replace("9883", String(plant.where.port))
    );
  const type = async (text: string) => {
    const shell = new Deno.Command("sh", { args: ["-ec", text], cwd: broker.directory });
    const { success, stderr } = await shell.output();
    assert.ok(success, new TextDecoder().decode(stderr));
  };
  const readers = { session: "orders/#", member: "$share/billing/orders/#" };
  for (const [id, filter] of Object.entries(readers)) {
    const reader = await kept(plant.port, id);
    await subscribed(reader, filter);
    await left(reader);
  }
  await fill(plant.port, 0, 5, (i) => `orders/${i}`);
  await broker.stop();
  setChannels(plant, "sales: {type: append, filter: orders/#, start: tail}");
  await type(copy);
  await broker.startAgain();
  assert.deepEqual(await problemsOf(plant, "former_channel"), ["orders"]);
  await type(drop);
  assert.deepEqual(await problemsOf(plant, "former_channel"), []);
  for (const id of Object.keys(readers)) {
    using reader = await kept(plant.port, id);
    for (let i = 0; i < 5; i++) await taken(reader, `orders/${i}`);
  }
});
