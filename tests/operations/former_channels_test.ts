import assert from "node:assert/strict";
import { fill } from "../../bench/support/traffic.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { subscribed, taken } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { assertFormerChannels, erase, problemsOf, restartWith } from "./former_channels.ts";
import { Plant } from "./plant.ts";

// The steps of a rename are those of channels.md.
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

Deno.test("05 17.51 what a moved channel leaves is dropped by its provider, or named", async () => {
  const inCold = (line: string) => line.replace("}", ", storage: cold}");
  await using plant = await Plant.open({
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

Deno.test("05 17.51 a killed drop can be repeated, and a peer gets the next channel whole", async () => {
  await using peer = await BrokerProcess.start((place) =>
    configurationText(place, { channels: ORDERS })
  );
  await using plant = await Plant.open({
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

  await restartWith(plant, ORDERS);
  assert.deepEqual(await plant.column("overview/former-channels", "channel"), ["other"]);
  await fill(plant.port, 0, 30, (i) => `orders/new/${i}`);
  await arrive("new", 30);
  assert.deepEqual(await problemsOf(plant, "bridge"), []);
});
