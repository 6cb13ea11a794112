/** What goes on working in a SQLite file with a damaged page among its old records. */
import assert from "node:assert/strict";
import { salvage } from "../../src/storage/damage/salvage/salvage.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "../bridge/sites.ts";
import { fill } from "../http/records/reading.ts";
import { openDatabase, zeroPage } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

async function store(site: BridgeSite, count: number, topic: (n: number) => string): Promise<void> {
  using client = await WireClient.connected(site.port);
  await fill(client, count, topic);
}

function counters({ broker }: BridgeSite, channel: string) {
  using database = openDatabase(broker.database);
  return database.prepare("SELECT next, floor, bytes FROM channels WHERE name = ?")
    .get(channel) as Record<string, number>;
}

for (const table of ["records", "saguin_segments"]) {
  Deno.test(`damage in ${table} is reported, and new records are stored and read`, async () => {
    const http = freePort();
    await using site = await BridgeSite.start({
      broker: `http: {listen: {tcp: {address: "127.0.0.1:${http}"}}}`,
    });
    await store(site, 1_000, () => "log/a");
    await site.broker.stop();
    zeroPage(site.broker.database, table);
    await site.broker.startAgain();
    await store(site, 1_100, () => "log/a");
    await site.said(/a database is damaged/);
    await site.crash();
    await store(site, 2_100, () => "log/a");
    const url =
      `http://127.0.0.1:${http}/v1/channels/log/records?filter=log/a&from=1001&limit=5000`;
    assert.equal((await (await fetch(url)).json()).records.length, 3_200);
    await until(
      "the problem",
      async () => /damaged/.test(await site.get("/v1/operations/overview/status")),
    );
  });
}

for (const table of ["records", "sqlite_autoindex_records_1"]) {
  Deno.test(`retention by size and age passes a damaged page of ${table}`, async () => {
    await using site = await BridgeSite.start({
      channels: "a: {type: append}\nb: {type: append}\nc: {type: append}",
    });
    await store(site, 3_600, (n) => `${"abc"[n % 3]}/x`);
    await site.broker.stop();
    zeroPage(site.broker.database, table);
    await site.crash({
      // The new limits would otherwise wait for a day.
      delayDeletions: false,
      channels: "a: {type: append, retention_bytes: 4KiB}\n" +
        "b: {type: append, retention_period: 1s}\nc: {type: append, retention_period: 1h}",
    });
    await publish(site, "a/x=new", "b/x=new");
    await until(
      "retention",
      () => counters(site, "a").bytes <= 4096 && counters(site, "b").floor === 1_202,
    );
    assert.ok(counters(site, "a").bytes > 3_500);
    assert.equal(counters(site, "b").bytes, 0);
    assert.equal(counters(site, "c").floor, 1);
    using ear = await Ear.at(site, "a/#");
    await ear.upTo(["a/x=new"]);

    await site.broker.stop();
    const copy = `${site.broker.directory}/salvaged.db`;
    await salvage(site.broker.database, copy, { copied() {}, checking() {} });
    using salvaged = openDatabase(copy);
    const floors = salvaged.prepare("SELECT floor FROM channels WHERE name IN ('a', 'b')").all();
    assert.deepEqual(floors.map(({ floor }) => floor), [counters(site, "a").floor, 1_202]);
  });
}

Deno.test("a value on a damaged page does not refuse the publishes of its commit", async () => {
  await using site = await BridgeSite.start();
  await store(site, 300, (n) => `state/${n}`);
  await site.broker.stop();
  zeroPage(site.broker.database, "latest_values");
  await site.broker.startAgain();
  using setter = await WireClient.connected(site.port, { clientId: "setter" });
  const topics = numbered(600, (n) => `${n % 2 ? "log" : "state"}/${n >> 1}`);
  const refused = new Set<string>();
  for (let at = 0; at < topics.length; at += 20) {
    for (let n = at; n < at + 20; n++) {
      await setter.publish({ topic: topics[n], payload: "1", qos: 1, packetId: n + 1 });
    }
    for (let n = at; n < at + 20; n++) {
      const { packetId, reasonCode } = await setter.expect("puback");
      if (reasonCode! >= 128) refused.add(topics[packetId - 1].split("/")[0]);
    }
  }
  assert.deepEqual([...refused], ["state"]);
});

for (const damaged of ["log", "up"]) {
  Deno.test(`a bridge starts with damage in ${damaged}/#, and its other rules go on`, async () => {
    await using centre = await BridgeSite.start();
    await centre.broker.stop();
    const rules = [
      rule("both", "log/#"),
      rule("out", "orders/#"),
      rule("out", "up/#", { keep: "1MiB" }),
    ];
    await using site = await BridgeSite.start({ bridges: { up: to(centre, rules) } });
    await store(site, 500, () => `${damaged}/kept`);
    await site.broker.stop();
    zeroPage(site.broker.database, "records");
    await Promise.all([centre.broker.startAgain(), site.broker.startAgain()]);
    await site.said(/a bridge cannot use a store/);
    await publish(site, "orders/a=1");
    using ear = await Ear.at(centre, "orders/#");
    await ear.upTo(["orders/a=1"]);
  });
}
