import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import { fill } from "../../bench/support/traffic.ts";
import { History } from "../../src/operations/history/history.ts";
import { list } from "../../src/operations/v1/listing.ts";
import { SeenTopics } from "../../src/operations/topics/seen.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { OPERATIONS_NOTES } from "../../src/storage/notes/rows.ts";
import { deadLetterTopic, jobTopic } from "../../src/topics/dead_letter.ts";
import { published, publishedTwice } from "../support/clients.ts";
import { House } from "../support/house.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { OperationsHouse } from "./house.ts";
import { by, OperatedPlant } from "./plant.ts";

Deno.test("each page is the slice that filtering and sorting all rows gives", async () => {
  const rows = Array.from(
    { length: 1_000 },
    (_, i) => ({ name: `Press.${1_000 + i * 387 % 1_000}`, load: i * 31 % 17 }),
  );
  const shape = { texts: ["name"], figures: ["load"], order: ["name"] };
  const ask = (query: string) => list(new URLSearchParams(query), shape, systemClock, () => rows);
  for (const filter of ["", "press.1777", "7 3", ".*"]) {
    for (const [sort, sign] of [["", 0], ["load", 1], ["-load", -1]] as const) {
      const all = rows.filter(({ name }) =>
        filter.split(" ").every((word) => name.toLowerCase().includes(word))
      )
        .sort((a, b) => sign * (a.load - b.load) || (a.name < b.name ? -1 : 1));
      for (const page of Array.from({ length: 14 }, (_, i) => 1 + 11 * i).concat(2, 143)) {
        const { body } = await ask(`filter=${filter}&sort=${sort}&page=${page}&page_size=7`);
        const got = JSON.parse(new TextDecoder().decode(body));
        assert.deepEqual(
          [got.rows, got.matched, got.total],
          [all.slice(7 * page - 7, 7 * page), all.length, 1_000],
        );
      }
    }
  }
  for (const query of ["page=0", "page=1e3", "page_size=501", "sort=constructor"]) {
    await assert.rejects(ask(query), { status: 400 });
  }
});

Deno.test("a letter's topic gives back its job's", () => {
  for (
    const [filter, topic] of [
      ["a/#", "a"],
      ["a/#", "a/b/__dlq"],
      ["+/+/#", "__dlq//c"],
      ["a/+", "a/__dlq"],
    ]
  ) {
    assert.equal(jobTopic(filter, deadLetterTopic(filter, topic)), topic);
  }
});

Deno.test("topics are a tree of what was accepted, and of what an earlier run stored", async () => {
  await using plant = await OperatedPlant.open();
  for (const topic of ["plant/a/state", "plant/a/readings", "plant/b/state", "kept"]) {
    await fill(plant.port, 0, 1, () => topic, { payload: "old", retain: true });
  }
  await plant.broker.stop();
  await plant.broker.startAgain();
  using client = await WireClient.connected(plant.port);
  await published(client, "plant/b/state", "a longer one");
  await publishedTwice(client, "plant/b/state", "new");
  await published(client, "plant", "€".repeat(400));
  await published(client, "/raw", "", { payload: Uint8Array.of(255, 1) });
  await client.publish({ topic: "shop/__dlq", qos: 1, packetId: 9 });
  await client.expectPuback(9, 0x87);
  await until("stored values", async () => !(await plant.read("topics")).loading);
  const shown = async (query: string) =>
    (await plant.read(`topics?${query}`)).rows.map((row: Record<string, unknown>) =>
      [row.topic, row.below, row.messages, row.payload].join()
    );
  assert.deepEqual(await shown(""), [",1,1,", "kept,0,0,old", `plant,3,3,${"€".repeat(341)}`]);
  assert.deepEqual(await shown("below="), ["/raw,0,1,/wE="]);
  assert.deepEqual(await shown("below=plant&sort=-messages"), ["plant/b,1,2,", "plant/a,2,0,"]);
  assert.deepEqual(await shown("filter=plant/%2B/state"), [
    "plant/a/state,0,0,old",
    "plant/b/state,0,2,new",
  ]);
  assert.deepEqual(await shown("filter=READ"), ["plant/a/readings,0,0,old"]);
  await plant.read("topics?filter=a%23b", by("ada"), 400);
});

Deno.test("a rate is of the last minute, and silent topics make room for new ones", async () => {
  await using house = await House.open({ provider: "memory" });
  const seen = new SeenTopics(house.broker.context, 1_000);
  const publish = (topic: string) =>
    seen.published({ topic, payload: new Uint8Array(16), qos: 0, retain: false }, "");
  for (let i = 0; i < 15; i++) {
    publish("a");
    await house.time.leap(10_000);
  }
  assert.equal(Math.round(seen.topics.get("a")!.perMinute(seen.now)), 6);
  for (const topic of "bcd") publish(topic);
  assert.deepEqual([[...seen.topics.keys()].join(""), seen.overflowed], ["abc", true]);
  await house.time.leap(600_000);
  assert.equal(seen.topics.get("a")!.perMinute(seen.now), 0);
  for (const topic of "bdd") publish(topic);
  assert.equal([...seen.topics.keys()].join(""), "bd");
});

Deno.test("a refused publish needs attention for an hour", async () => {
  await using ops = await OperationsHouse.open({ provider: "memory" });
  const kinds = async () =>
    (await ops.json("overview/status")).problems.map(({ kind }: { kind: string }) => kind);
  using client = await ops.house.client();
  await client.publish({ topic: "$saguin/nothing", qos: 1, packetId: 1 });
  await client.expectPuback(1, 0x90);
  assert.deepEqual(await kinds(), ["refused"]);
  await ops.house.time.leap(3_600_000);
  assert.deepEqual(await kinds(), []);
});

Deno.test("the history is a day long, takes four writes an hour, and is read back", async () => {
  await using house = await House.open({
    provider: "memory",
    broker: "operations: {listen: {tcp: {address: 127.0.0.1:9883}}}",
  });
  const [provider] = house.providers.values();
  let [ms, tick] = [0, () => {}];
  const context = {
    ...house.broker.context,
    clock: { monotonic: () => ms, wall: () => BigInt(1e12 + ms) * 1_000_000n },
    timers: { stop() {}, after: (_: number, fire: () => void) => (tick = fire, { cancel() {} }) },
  };
  const read = () =>
    Promise.resolve({ takenAt: ms, counters: { sent: ms / 200 }, gauges: { minute: ms / 60_000 } });
  const first = new History(context, provider, read);
  const turn = () => new Promise((resolve) => setImmediate(resolve));
  for (first.start(); await turn(), ms < 30 * 3_600_000; tick()) ms += 60_000;
  const store = provider.latest(OPERATIONS_NOTES);
  assert.deepEqual([store.next() - 1, store.size()], [120, 96]);
  await first.stop();
  ms += 3_600_000;
  const second = new History(context, provider, read);
  second.start();
  const { times, series } = await until("the stored day", async () => {
    const body = await second.body(24, () => true);
    return body.times.length > 2 && body;
  });
  assert.deepEqual(
    [series.minute[0], series.sent[0], new Set(series.minute).size],
    [7 * 60, 5, 23 * 60 + 2],
  );
  assert.deepEqual(times.map((time) => (time - 1e12) / 60_000), series.minute);
});
