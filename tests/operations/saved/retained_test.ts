/** What a table and its rules get of the retained messages that came before their route. */
import assert from "node:assert/strict";
import { StorageFailure } from "../../../src/storage/contract.ts";
import { DAY, HOUR, InProcessServer, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { PageRequests } from "./page_requests.ts";

const ROUTE = { filter: "z/#", table: "z", columns: { state: "TEXT", v: "REAL" } };
const DEAD = { table: "z", value: "state", equals: "offline" };
const NOTHING = { stored: 0, skipped: 0, expired: 0, done: true };

class Site extends InProcessServer {
  readonly page = new PageRequests(this.operationsPort);

  static async open(options = {}) {
    const site = new Site({ editsFile: "edits.yaml", ...options });
    await site.start();
    return site;
  }

  async retain(topic, payload = { state: "offline", v: 1 }, more = {}) {
    await this.publish([topic, payload, { retain: true, ...more }]);
    await this.time.pass(SECOND);
  }

  async save(keys = {}) {
    const route = { ...ROUTE, ...keys };
    return (await this.page.change("add-route", { route, retained: true })).retained;
  }

  watch(name = "dead", rule = DEAD) {
    return this.page.change("add-rule", { name, rule, retained: true });
  }

  async firing() {
    await this.rulesHaveRead();
    return (await this.answer("alerts")).alerts.map(({ topic }) => topic).sort();
  }

  get rows() {
    return this.sql("SELECT _topic FROM z ORDER BY 1");
  }

  get provider() {
    return [...this.broker.providers.values()].find(({ kind }) => kind === "sqlite");
  }
}

Deno.test("N100 Save stores what topics and channels hold, once, at its time, and delivers nothing", async () => {
  await using site = await Site.open({
    otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
    channels: `last: {type: latest, filter: z/last/#}
ram: {type: latest, filter: z/ram/#, storage: ram}
log: {type: append, filter: z/log/#, start: tail}
jobs: {type: queue, filter: z/jobs/#}`,
  });
  const began = site.now;
  const held = ["z/a", "z/last/a", "z/log/a", "z/ram/a"];
  for (const topic of [...held, "z/jobs/a", "z/log/back", "z/cleared", "y/a"]) {
    await site.retain(topic);
  }
  await site.retain("z/cleared", "");
  await site.retain("z/brief", undefined, { properties: { messageExpiry: 1 } });
  await site.publish(["z/log/back", { state: "online" }]);
  using reader = await WireClient.connected(site.port, { clientId: "reader" });
  await reader.subscribe({ packetId: 1, subscriptions: [{ filter: "z/a" }] });
  await reader.expect("suback");
  await reader.expect("publish");

  assert.deepEqual(await site.save(), { ...NOTHING, stored: 4, expired: 1 });
  assert.equal((await site.save({ filter: "z/+/a" })).stored, 0);
  assert.deepEqual(site.rows, held);
  assert.deepEqual(
    site.sql("SELECT _received_at FROM z ORDER BY _topic"),
    held.map((_, i) => began + i * SECOND),
  );
  await site.watch();
  assert.deepEqual(await site.firing(), held);
  assert.equal(site.payloads("log").length, 3);
  await site.publish(["z/a", "next"]);
  assert.equal(new TextDecoder().decode((await reader.expect("publish")).payload), "next");
});

Deno.test("N100 a rule fills a route that was saved earlier, but none of the main file", async () => {
  await using site = await Site.open();
  for (const topic of ["z/a", "z/back"]) await site.retain(topic);
  await site.retain("z/odd", { v: "much" });
  await site.reload({ ingest: "routes: [z/#:main]" });
  await site.page.change("add-route", { route: { ...ROUTE, qos0_commit_interval: "1m" } });
  await site.page.change("add-rule", { name: "earlier", rule: DEAD });
  await site.watch("main", { ...DEAD, table: "main" });
  assert.deepEqual([site.rows, await site.firing()], [[], []]);
  await site.publish(["z/back", { state: "online" }]);

  await site.watch();
  assert.deepEqual([site.rows, await site.firing()], [["z/a", "z/back", "z/odd"], ["z/a", "z/a"]]);
  assert.deepEqual((await site.answer("ingest/z/misfits")).misfits.map((it) => it.column), ["v"]);
  assert.deepEqual(site.sql("SELECT _topic FROM main"), ["z/back"]);
  await assert.rejects(site.page.change("remove-rule", { name: "dead", retained: true }), /400/);
  await assert.rejects(site.page.change("add-route", { route: ROUTE, retained: "yes" }), /400/);
});

Deno.test("N100 a row that waits for its commit, or comes during the work, stays the last one", async () => {
  await using site = await Site.open();
  for (const topic of ["z/during", "z/waits"]) await site.retain(topic);
  await site.page.change("add-route", { route: { ...ROUTE, qos0_commit_interval: "1m" } });
  using device = await WireClient.connected(site.port, { clientId: "other" });
  await device.subscribe({ packetId: 1, subscriptions: [{ filter: "seen" }] });
  await device.expect("suback");
  const comeBack = async (topic) => {
    await device.publish({ topic, payload: '{"state": "online"}' });
    await device.publish({ topic: "seen", payload: "" });
    await device.expect("publish");
  };
  await comeBack("z/waits");
  const store = site.provider.ingest();
  store.scan = async function* (scan) {
    delete store.scan;
    yield* store.scan(scan);
    await comeBack("z/during");
  };
  assert.deepEqual(await site.save(), NOTHING);
  await site.broker.commitWaiting();
  assert.deepEqual(site.sql("SELECT state FROM z"), ["online", "online"]);
});

Deno.test("N101 a message that is older than the retention raises its alert, and keeps it", async () => {
  await using site = await Site.open();
  for (const topic of ["z/a", "y/a"]) await site.retain(topic);
  await site.restart(3 * DAY);
  assert.deepEqual(await site.save({ retention_period: "1d" }), { ...NOTHING, skipped: 1 });
  await site.restart();
  await site.page.change("add-rule", { name: "dead", rule: DEAD });
  assert.deepEqual(await site.firing(), ["z/a"]);
  await site.save({ filter: "y/#" });
  await site.restart(3 * DAY);
  assert.deepEqual([site.rows, await site.firing()], [[], ["y/a", "z/a"]]);
  await site.retain("z/a", { state: "online" });
  assert.deepEqual(await site.firing(), ["y/a"]);
});

Deno.test("N101 so it does for an earlier rule that is saved again as it is", async () => {
  await using site = await Site.open();
  await site.retain("z/a");
  await site.restart(3 * DAY);
  await site.page.change("add-route", { route: { ...ROUTE, retention_period: "1d" } });
  await site.page.change("add-rule", { name: "dead", rule: DEAD });
  assert.deepEqual(await site.firing(), []);
  await site.page.change("replace-rule", { name: "dead", rule: DEAD, was: DEAD, retained: true });
  assert.deepEqual(await site.firing(), ["z/a"]);
});

for (const by of ["_topic", "device", "state"]) {
  Deno.test(`N100 a rollup by ${by} counts a message once, even after its row has expired`, async () => {
    await using site = await Site.open();
    const rollups = [{ table: "daily", every: "1d", by: [by], values: ["v"] }];
    await site.retain("z/a");
    await site.save({ retention_period: "1d", rollups, levels: { device: 2 } });
    await site.rolledUp("z");
    await site.restart(2 * DAY);
    await until("retention", () => site.rows.length === 0);
    assert.equal((await site.save()).stored, 0);
    await site.page.change("set-retention", { table: "z", retention_period: "30d" });
    await site.retain("y/a");
    assert.deepEqual(await site.save({ filter: "y/#" }), { ...NOTHING, stored: 1, skipped: 1 });
    await site.rolledUp("z");
    assert.deepEqual(site.sql("SELECT sum(v_count) FROM daily"), [2]);
  });
}

Deno.test("N102 what an operator has deleted does not come back", async () => {
  await using site = await Site.open();
  await site.retain("z/old", { state: "offline", v: 7 });
  await site.retain("z/stays");
  await site.restart(2 * DAY);
  for (const topic of ["z/device", "z/row", "z/topic"]) await site.retain(topic);
  await site.save({ retention_period: "1d" });
  const [id] = site.sql("SELECT _id FROM z WHERE _topic = 'z/row'");
  for (
    const path of [
      "data?topic=z/device",
      `ingest/z/${id}`,
      "ingest/z?topic=z/topic",
      "ingest/z?v=7",
    ]
  ) {
    await site.answer(path, "DELETE");
  }
  await site.restart(HOUR);
  await site.watch();
  assert.deepEqual([site.rows, await site.firing()], [[], ["z/stays"]]);
});

Deno.test("N101 rows that storage refuses are reported, raise their alerts, and come with the next save", async () => {
  await using site = await Site.open();
  await site.retain("z/a");
  const { provider, provider: { submit } } = site;
  provider.submit = (entry) =>
    entry.rows[0]?.kind === "ingest"
      ? entry.settled(new StorageFailure("full", "no room"))
      : submit.call(provider, entry);
  assert.match((await site.save()).error, /no room/);
  await site.watch();
  assert.deepEqual([site.rows, await site.firing()], [[], ["z/a"]]);
  provider.submit = submit;
  assert.deepEqual(await site.save(), { ...NOTHING, stored: 1 });
});

Deno.test("N100 a retained Will is left out once its device has come back without the flag", async () => {
  await using site = await Site.open({ channels: "last: {type: latest, filter: z/last}" });
  for (const topic of ["z/back", "z/dead"]) await site.retain(topic);
  await site.publish(["z/back", { state: "online" }], ["z/last", { state: "offline" }]);
  await site.save();
  await site.watch();
  assert.deepEqual(await site.firing(), ["z/dead", "z/last"]);
  await site.restart();
  await site.watch("again");
  assert.deepEqual(site.rows, ["z/dead", "z/last"]);
  assert.ok(!(await site.firing()).includes("z/back"));
});

Deno.test("N101 a retained message stays outdated when the newer rows have expired", async () => {
  await using site = await Site.open();
  await site.retain("z/back");
  await site.page.change("add-route", { route: { ...ROUTE, retention_period: "1d" } });
  await site.publish(["z/back", { state: "online" }]);
  await site.restart();
  await site.watch();
  await site.restart(2 * DAY);
  await until("retention", () => site.rows.length === 0);
  await site.watch("later");
  assert.deepEqual(await site.firing(), []);
});

Deno.test("N101 a dismissed device stays so for as long as its retained message", async () => {
  await using site = await Site.open();
  await site.retain("z/a");
  await site.restart(3 * DAY);
  await site.save({ retention_period: "1d" });
  await site.watch();
  assert.deepEqual(await site.firing(), ["z/a"]);
  assert.equal(await site.act("dismiss-device", { topic: "z/a" }), 200);
  await site.restart();
  assert.deepEqual(await site.firing(), []);
  await site.page.change("replace-rule", { name: "dead", rule: DEAD, was: DEAD, retained: true });
  await site.watch("another");
  assert.deepEqual(await site.firing(), []);
});

Deno.test("N101 a save does not show a dismissed device to the other rules", async () => {
  await using site = await Site.open();
  await site.retain("z/a");
  await site.restart(3 * DAY);
  await site.page.change("add-route", { route: { ...ROUTE, retention_period: "1d" } });
  await site.page.change("add-rule", { name: "dead", rule: DEAD });
  assert.deepEqual(await site.firing(), []);
  await site.watch("another");
  assert.deepEqual(await site.firing(), ["z/a"]);
  await site.act("dismiss-device", { topic: "z/a" });
  await site.save();
  assert.deepEqual(await site.firing(), []);
});

Deno.test("a new rule takes messages while it judges many devices", async () => {
  await using site = await Site.open();
  await site.save();
  const topics = Array.from({ length: 100 }, (_, i) => `z/${i}`);
  await site.publish(...topics.map((topic) => [topic, { state: "offline" }]));
  using device = await WireClient.connected(site.port, { clientId: "other" });
  const { time, log } = site;
  const monotonic = time.monotonic.bind(time);
  let fired = 0;
  // Each alert takes 5 ms, and all devices come back at the first.
  time.monotonic = () => monotonic() + 5 * fired;
  const sent = Promise.withResolvers();
  log.info = (text) => {
    if (text !== "an alert is firing" || fired++ > 0) return;
    const payload = '{"state": "online"}';
    sent.resolve(Array.fromAsync(topics, (topic) => device.publish({ topic, payload })));
  };
  await site.watch();
  await sent.promise;
  await until("the resolutions", async () => (await site.firing()).length === 0);
  assert.ok(fired < topics.length, `${fired} have fired`);
});
