/** Values that heal, rules that change, and the defaults for ordinary topics. */
import assert from "node:assert/strict";
import { deflateRawSync } from "node:zlib";
import { replaces } from "../../src/bridge/heal/versions.ts";
import { published } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { backUp, healed, restore, retained, storedAt } from "./disks.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, lineOf, numbered, publish, rule, to } from "./sites.ts";

function each(direction: string, ...filters: string[]) {
  return filters.map((filter) => rule(direction, filter));
}

Deno.test("D18.20 only a recorded deletion deletes, and under both the newer value wins", () => {
  const value = (hash: string, ms: number, bridged = false) => ({ hash, ms, bridged });
  assert.equal(replaces(undefined, value("a", 1, true), false), false);
  assert.equal(replaces(value("", 2), value("a", 1), true), true);
  assert.equal(replaces(value("", 1), value("a", 2, true), false), false);
  assert.equal(replaces(value("a", 1), value("", 2, true), false), false);
  assert.equal(replaces(value("a", 1), value("b", 2, true), true), false);
  assert.equal(replaces(value("a", 1), value("b", 2, true), false), true);
  assert.equal(replaces(value("a", 1), value("b", 2), false), false);
});

Deno.test("D18.20 D18.21 a lost session and a restore repeat no order and revive no badge", async () => {
  await using centre = await BridgeSite.start({ actions: true });
  using link = new BadLink(centre);
  const rules = [
    rule("both", "{state,kept}/#"),
    ...["a", "b"].map((pump) => rule("in", `orders/${pump}`, { topic: `run/${pump}` })),
  ];
  await using gateway = await BridgeSite.start({ bridges: { up: to(link, rules) } });
  await gateway.bridge();
  using device = await Ear.at(gateway, "run/#");
  const many = numbered(100, (n) => `state/many/${n}=${n}`);
  await publish(centre, ...many, retained("kept/badge=valid"), "state/badge=valid");
  const backup = await backUp(centre);
  await publish(centre, "orders/a=1", "orders/a=2");
  await device.upTo(["run/a=2"]);

  link.open = false;
  link.cut();
  await publish(gateway, "state/a=older", retained("kept/a=older"));
  await publish(centre, "state/a=newer", retained("kept/a=newer"));
  await publish(centre, "state/b=older", retained("kept/b=older"));
  await publish(gateway, "state/b=newer", retained("kept/b=newer"));
  await publish(centre, retained("kept/badge="), "state/badge=", "orders/b=3");
  assert.equal(await centre.act("forget-session", { client_id: "gateway" }), 200);
  const expected = [...many, "state/a=newer", "state/b=newer", "kept/a=newer", "kept/b=newer"]
    .sort();
  const converged = async () => {
    link.open = true;
    await healed(gateway);
    for (const site of [gateway, centre]) {
      const values = [...await storedAt(site, "state"), ...await storedAt(site, "kept")];
      assert.deepEqual(values.sort(), expected);
    }
  };
  await converged();
  link.open = false;
  await restore(centre, backup);
  await converged();
  assert.ok((await gateway.bridge()).healed.out < 20, "only the values that differ are copied");
  await publish(centre, "orders/a=4");
  assert.deepEqual(await device.upTo(["run/a=4"]), ["run/a=1", "run/a=2", "run/b=3", "run/a=4"]);

  using client = await WireClient.connected(centre.port, { clientId: "curious" });
  const query = { id: 1, partBytes: 100, ask: "sums", set: { filter: "#", buckets: 2 ** 30 } };
  for (
    const payload of ["no zlib", deflateRawSync("null"), deflateRawSync(JSON.stringify(query))]
  ) {
    await client.publish({ topic: "$saguin/bridge/values", payload, qos: 1, packetId: 1 });
    assert.equal((await client.expect("puback")).reasonCode, 0x83);
  }
});

Deno.test("D18.21 another broker that lost the session gets the values, and repeats no job", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { sessionPresent: false };
  const rules = [...each("out", "state/#", "kept/#", "log/#"), rule("in", "orders/#")];
  await using site = await BridgeSite.start({ bridges: { up: to(peer, rules) } });
  await site.bridge();
  const values = ["state/a=1", "kept/a=1", "kept/b="];
  await publish(site, ...[...values, "log/a=1"].map(retained), "kept/event=1");
  peer.deliver(1, "orders/a", "once", { retain: true });
  await healed(site);
  const before = (await peer.got("publish", 5)).length;
  peer.cut();
  await peer.got("subscribe", 2);
  peer.deliver(2, "orders/a", "once", { retain: true });
  peer.deliver(3, "orders/a", "next", { retain: true });
  await peer.got("puback", 3);
  await healed(site);
  assert.deepEqual(peer.all("publish").slice(before).map(lineOf).sort(), values.sort());
  assert.deepEqual(await storedAt(site, "orders"), ["orders/a=once", "orders/a=next"]);
});

Deno.test("D18.20 a restored gateway gets its own newer values back from another broker", async () => {
  using peer = new ScriptedPeer();
  await using site = await BridgeSite.start({ bridges: { up: to(peer, each("both", "kept/#")) } });
  await healed(site);
  await publish(site, ...["kept/a=1", "kept/b=1", "kept/c=1", "kept/b=2", "kept/c="].map(retained));
  await healed(site);
  const backup = await backUp(site);
  await healed(site);
  await publish(site, ...["kept/a=2", "kept/d=1"].map(retained));
  await peer.upTo(["kept/a=2", "kept/d=1"]);
  await healed(site);
  peer.open = false;
  await restore(site, backup);
  const subscribes = peer.all("subscribe").length;
  peer.connack = { sessionPresent: false };
  peer.open = true;
  await peer.got("subscribe", subscribes + 1);
  ["kept/a=2", "kept/b=1", "kept/c=1", "kept/d=1"].forEach((line, n) => {
    const { topic, payload, properties } = peer.all("publish").find((p) => lineOf(p) === line)!;
    const { userProperties } = properties!;
    peer.deliver(n + 1, topic, String(payload), { retain: true, properties: { userProperties } });
  });
  await peer.got("puback", 4);
  assert.deepEqual((await storedAt(site, "kept")).sort(), ["kept/a=2", "kept/b=2", "kept/d=1"]);
});

Deno.test("D18.20 a conflict with another broker ends with one value on both sides", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => undefined;
  await using site = await BridgeSite.start({ bridges: { up: to(peer, each("both", "kept/a")) } });
  await healed(site);
  await publish(site, retained("kept/a=local"));
  const [{ messageId }] = await peer.got("publish", 1);
  // The peer had its own change first, and then took the bridge's change.
  peer.deliver(1, "kept/a", "remote", { retain: true });
  peer.send({ cmd: "puback", messageId, reasonCode: 0 });
  await peer.got("puback", 1);
  assert.deepEqual(await storedAt(site, "kept"), ["kept/a=local"]);
  peer.deliver(2, "kept/a", "later", { retain: true });
  await peer.got("puback", 2);
  assert.deepEqual(await storedAt(site, "kept"), ["kept/a=later"]);
});

Deno.test("a reload adds, widens and removes bridges, and a rule can be moved", async () => {
  using far = new ScriptedPeer();
  using source = new ScriptedPeer();
  far.open = false;
  const channels = "log: {type: append, start: tail}\nstate: {type: latest}";
  const plan = (bridges = {}) => ({ actions: true, delayDeletions: false, channels, bridges });
  await using site = await BridgeSite.start(plan());
  const narrow = to(far, each("out", "log/a/#", "state/a/#", "plain/a/#"));
  await site.reload(plan({ up: narrow }));
  using lamp = await Ear.at(site, "$SYS/broker/connection/gateway/state");
  assert.equal(lineOf(await lamp.next()).at(-1), "0");
  const waiting = ["log", "state", "plain"].flatMap((root) =>
    numbered(3, (n) => `${root}/a/${n}=x`)
  );
  const alarms = numbered(600, (n) => `log/a/many=${n}`);
  await publish(site, ...waiting, ...alarms, ...numbered(300, () => "log/other=x"));
  await site.bridge(({ lag_records }) => lag_records === waiting.length + alarms.length);

  const wide = [...each("out", "log/#", "state/#"), rule("out", "plain/#", { relay: true })];
  const fetch = to(source, each("in", "plain/#", "state/#"), { notification_topic: "plain/fetch" });
  await site.reload(plan({ up: to(far, wide), fetch }));
  await publish(site, "plain/a/0=later");
  await site.bridge(undefined, "fetch");
  source.deliver(1, "state/far", "stays here");
  source.deliver(2, "plain/far", "relayed");
  far.open = true;
  const heard = await far.upTo([...waiting, ...alarms, "plain/far=relayed", "plain/fetch=1"]);
  assert.deepEqual(heard.filter((line) => line.startsWith("plain/a/0")), [
    "plain/a/0=x",
    "plain/a/0=later",
  ]);
  assert.ok(!heard.includes("state/far=stays here"));
  await lamp.upTo(["$SYS/broker/connection/gateway/state=1"]);

  await healed(site);
  const seek = (more: object) => site.act("seek-bridge", { bridge: "up", ...more });
  const wrong = [
    { to: "soon" },
    { to: 0, filter: "x" },
    { to: 0, channel: "state" },
    { to: 9_999 },
  ];
  assert.deepEqual(await Promise.all(wrong.map(seek)), [400, 404, 404, 409]);
  await publish(site, "log/last=1");
  await far.upTo(["log/last=1"]);
  far.packets.length = 0;
  assert.equal(await seek({ filter: "log/#", to: 904 }), 200);
  assert.deepEqual((await far.upTo(["log/last=1"])).filter((line) => line.startsWith("log")), [
    "log/last=1",
  ]);
  assert.equal(await seek({ to: "1h" }), 200);
  await far.upTo(alarms);

  await site.reload({
    ...plan(),
    channels: "log: {type: append, start: tail, retention_bytes: 1KiB}\nstate: {type: latest}",
  });
  assert.deepEqual(JSON.parse(await site.get("/v1/operations/bridges")), { bridges: [] });
  await publish(site, ...numbered(4, () => `log/a=${"x".repeat(900)}`));
  await site.said(/retention removed records/);
  assert.doesNotMatch(await site.get("/v1/operations/overview/status"), /reader_passed/);
  await far.got("disconnect", 1);
});

Deno.test("a bridge forwards the channels that a reload adds, and keeps its outage buffer", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  const bridges = { up: to(peer, each("out", "#")) };
  await using site = await BridgeSite.start({ channels: "orders: {type: append}", bridges });
  const older = numbered(20, (n) => `plain/a=${n}`);
  const before = [...older, "orders/a=0", "log/a=0", "state/b=0"];
  await publish(site, ...before);
  const channels =
    "orders: {type: append}\nlog: {type: append, start: tail}\nstate: {type: latest}";
  // These QoS 1 messages are published while the reload replaces the bridge.
  const during = numbered(30, (n) => `log/b=${n}`);
  await Promise.all([site.reload({ channels, bridges }), publish(site, ...during)]);
  const after = ["orders/a=1", "log/a=1", "state/b=1"];
  await publish(site, ...after);
  await site.crash();
  peer.open = true;
  await healed(site);
  const heard = peer.all("publish").map(lineOf);
  assert.deepEqual(heard.toSorted(), [...before, ...during, ...after].sort());
  const on = (topic: string) => heard.filter((line) => line.startsWith(`${topic}=`));
  assert.deepEqual(on("state/b"), ["state/b=0", "state/b=1"]);
  assert.deepEqual(on("log/a"), ["log/a=0", "log/a=1"]);
  assert.deepEqual(on("log/b"), during);
  assert.deepEqual(await storedAt(site, "state"), ["state/b=1"]);
});

Deno.test("the default outage buffer yields at max_bytes, and makes the broker refuse no publish", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  await using site = await BridgeSite.start({
    provider: "memory",
    providerKeys: "max_bytes: 4MiB",
    limits: "max_message_size: 128KiB",
    bridges: { up: to(peer, [rule("out", "plain/#")]) },
  });
  await site.bridge(({ state }) => state === "down");
  using client = await WireClient.connected(site.port, { clientId: "plant" });
  for (let n = 0; n < 60; n++) await published(client, `plain/${n}`, "x".repeat(100_000));
  await published(client, "log/a", "x".repeat(100_000));
  peer.open = true;
  const { sent, unsent } = await site.bridge((each) => each.sent + each.unsent.keep_full === 60);
  assert.ok(sent > 30 && unsent.keep_full > 0, `${sent}`);
});

Deno.test("the default outage buffer uses freed space again, and leaves room for channels", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  // Publishes can use only 5 MiB, because the provider reserves the room for one largest message.
  await using site = await BridgeSite.start({
    providerKeys: "max_bytes: 9MiB",
    limits: "max_message_size: 4MiB",
    bridges: { up: to(peer, [rule("out", "plain/#")]) },
  });
  using client = await WireClient.connected(site.port, { clientId: "plant" });
  const payload = "x".repeat(100_000);
  const fill = async () => {
    await site.bridge(({ state }) => state === "down");
    for (let n = 0; n < 45; n++) await published(client, `plain/${n}`, payload);
    return (await site.bridge(() => true)).lag_records;
  };
  assert.ok(await fill() > 10);
  peer.open = true;
  await healed(site);
  peer.open = false;
  peer.cut();
  // The bridge deletes the delivered messages a moment later.
  await until("the buffer to fill again", async () => await fill() > 10);
  for (let n = 0; n < 15; n++) await published(client, "log/a", payload);
});
