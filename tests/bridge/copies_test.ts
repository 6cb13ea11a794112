/** A copy of a value is no new report, and a resent record is no new record. */
import assert from "node:assert/strict";
import { headersOf } from "../../src/broker/peers/relays.ts";
import { OwnTimes } from "../../src/broker/peers/own_times.ts";
import { fromMilliseconds } from "../../src/platform/time/clock.ts";
import { randomIds } from "../../src/platform/ids.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { published, subscribed } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { backUp, EMPTY_DISK, healed, restore, retained, rowsAt, valuesAt } from "./disks.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { storeOnce } from "./receipts_scenario.ts";
import { BridgeSite, lineOf, publish, rule, to } from "./sites.ts";
import { GREETING, nextRecord } from "./greeting.ts";

const ingest = 'routes: [{filter: "+/+/door", table: t}]';
const WAYS = ["both", "in", "out"];
const RULES = WAYS.flatMap((way) => [rule(way, `kept/${way}/#`), rule(way, `state/${way}/#`)]);
const topicsOf = (...ways: string[]) =>
  ["kept", "state"].flatMap((root) => ways.map((way) => `${root}/${way}/door`)).sort();
const lines = (value: string, ...ways: string[]) => topicsOf(...ways).map((t) => `${t}=${value}`);
const report = (site: BridgeSite, value: string, ...ways: string[]) =>
  publish(site, ...lines(value, ...ways).map(retained));

for (const way of ["pushed", "pulled"] as const) {
  Deno.test(`a ${way} record is stored once across a kill, wherever it is kept`, () =>
    storeOnce(way, {}));
}

/** Sends a retained message as the bridge of another saguin does. */
async function forward(
  site: BridgeSite,
  line: string,
  id: string,
  receivedMs: number,
  qos: 1 | 2 = 1,
): Promise<void> {
  const greeting = { userProperties: GREETING };
  using bridge = await WireClient.connected(site.port, { clientId: "north", properties: greeting });
  const { topic, payload } = retained(line);
  const userProperties = headersOf(
    { id, qos, trail: "north", turn: undefined, receivedMs },
    retainedText(topic, payload),
  ) as [string, string][];
  await published(bridge, topic, payload, { retain: true, properties: { userProperties } });
}

Deno.test("a resent message fills a provider that a kill left out, and adds no row", async () => {
  await using site = await BridgeSite.start({
    ingest,
    otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
    broker: "retained: {storage: ram}",
  });
  const ms = Date.now();
  const id = randomIds(() => ms).messageId();
  await forward(site, "kept/a/door=open", id, ms);
  await site.crash();
  await forward(site, "kept/a/door=open", id, ms);
  assert.deepEqual(await valuesAt(site), ["kept/a/door=open"]);
  assert.deepEqual(await rowsAt(site, "t"), ["kept/a/door"]);
});

for (const earlier of [[], ["kept/a/door=ajar"]]) {
  const when = earlier.length === 0 ? "first" : "second";
  Deno.test(`a session gets each message once if a resent one is the ${when} after a kill`, async () => {
    await using site = await BridgeSite.start({
      otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
      broker: "retained: {storage: ram}",
    });
    const session = { clientId: "away", cleanStart: false, properties: { sessionExpiry: 3_600 } };
    using away = await WireClient.connected(site.port, session);
    await subscribed(away, "kept/#", 2);
    await away.disconnect();
    const ms = Date.now();
    const id = randomIds(() => ms).messageId();
    await forward(site, "kept/a/door=open", id, ms, 2);
    await site.crash();
    await publish(site, ...earlier);
    await forward(site, "kept/a/door=open", id, ms, 2);
    await publish(site, "kept/a/door=shut", "kept/last=1");
    using back = await WireClient.connected(site.port, session);
    const heard: string[] = [];
    while (heard.at(-1) !== "kept/last=1") heard.push(lineOf(await back.expect("publish")));
    assert.deepEqual(heard, ["kept/a/door=open", ...earlier, "kept/a/door=shut", "kept/last=1"]);
  });
}

Deno.test("D18.24 equal reports of one millisecond are all stored, also with ids of another time", async () => {
  await using site = await BridgeSite.start({ ingest });
  const ms = Date.now();
  const ids = randomIds(() => ms - 3_600_000);
  for (let n = 0; n < 3; n++) await forward(site, "kept/a/door=open", ids.messageId(), ms);
  assert.equal((await rowsAt(site, "t")).length, 3);
});

Deno.test("D18.24 a full provider takes a bridged deletion that it has no room to remember", async () => {
  await using site = await BridgeSite.start({
    provider: "memory",
    providerKeys: "max_bytes: 256KiB",
    limits: "max_message_size: 64KiB",
  });
  await forward(site, "kept/first=1", crypto.randomUUID(), Date.now());
  await publish(site, retained("kept/small=1"));
  using filler = await WireClient.connected(site.port, { clientId: "filler" });
  for (let size = 32_768, packetId = 1; size >= 1; packetId++) {
    const payload = new Uint8Array(size);
    await filler.publish({ topic: `f/${packetId}`, payload, qos: 1, retain: true, packetId });
    if ((await filler.expect("puback")).reasonCode === 0x97) size /= 2;
  }
  await forward(site, "kept/small=", crypto.randomUUID(), Date.now());
});

Deno.test("what a restarted broker queues for an offline bridge has an id", async () => {
  await using centre = await BridgeSite.start();
  const properties = {
    sessionExpiry: 3_600,
    userProperties: GREETING,
  };
  const session = { clientId: "north", cleanStart: false, properties };
  using away = await WireClient.connected(centre.port, session);
  await subscribed(away, "down/#", 1);
  await centre.crash();
  await publish(centre, { topic: "down/x", payload: "1", qos: 2 });
  using back = await WireClient.connected(centre.port, session);
  const { properties: { userProperties } } = await nextRecord(back);
  assert.ok(userProperties!.some(([name]) => name === "saguin-id"));
});

Deno.test("D18.24 a value that has expired at one side comes back without a second row", async () => {
  const plan = (period: string) => ({
    ingest,
    channels: `state: {type: latest, retention_period: ${period}}`,
    broker: `retained: {retention_period: ${period}}`,
    delayDeletions: false,
  });
  await using centre = await BridgeSite.start(plan("none"));
  using link = new BadLink(centre);
  const bridges = { up: to(link, RULES) };
  await using gateway = await BridgeSite.start({ ...plan("none"), bridges });
  await healed(gateway);
  await report(gateway, "open", "out", "both");
  await report(centre, "open", "in");
  const all = topicsOf(...WAYS);
  for (const site of [centre, gateway]) {
    await until("the rows", async () => (await rowsAt(site, "t")).length === all.length);
  }
  for (const [site, more, ways] of [[centre, {}, "out"], [gateway, { bridges }, "in"]] as const) {
    link.open = false;
    await site.crash({ ...plan("1s"), ...more });
    await until("the expiry", async () => (await valuesAt(site)).length === 0);
    await site.reload({ ...plan("none"), ...more });
    link.open = true;
    await healed(gateway);
    assert.deepEqual(await valuesAt(site), lines("open", "both", ways));
    assert.deepEqual(await rowsAt(site, "t"), all);
    // The other round needs a source for the values that come in.
    if (site === centre) {
      await report(centre, "open", "in");
      all.push(...topicsOf("in"));
      all.sort();
      await until("the new rows", async () => (await rowsAt(gateway, "t")).length === all.length);
    }
  }
  await restore(centre, EMPTY_DISK);
  await healed(gateway);
  assert.deepEqual(await rowsAt(centre, "t"), topicsOf("both"), "a first row is still added");
});

Deno.test("D18.24 a restored broker replaces no newer value, and adds no row", async () => {
  await using centre = await BridgeSite.start({ ingest });
  using link = new BadLink(centre);
  await using gateway = await BridgeSite.start({ ingest, bridges: { up: to(link, RULES) } });
  for (
    const [source, target, way] of [[gateway, centre, "out"], [centre, gateway, "in"]] as const
  ) {
    const has = (value: string) => async () =>
      new Set(await valuesAt(target)).isSupersetOf(new Set(lines(value, way, "both")));
    await healed(gateway);
    await report(source, `${way}-1`, way, "both");
    await until("the first values", has(`${way}-1`));
    const backup = await backUp(source);
    for (const n of [2, 3]) await report(source, `${way}-${n}`, way, "both");
    await until("the last values", has(`${way}-3`));
    await healed(gateway);
    const rows = await rowsAt(target, "t");
    link.open = false;
    await target.crash();
    await restore(source, backup);
    link.open = true;
    await healed(gateway);
    assert.ok(await has(`${way}-3`)(), `${await valuesAt(target)}`);
    assert.deepEqual(await rowsAt(target, "t"), rows);
    const shared = (await valuesAt(source)).filter((line) => line.includes("/both/"));
    assert.deepEqual(shared, lines(`${way}-3`, "both"));
  }
});

Deno.test("D18.24 a value that an operator has deleted stays deleted there, and only there", async () => {
  await using centre = await BridgeSite.start({ ingest, actions: true });
  using link = new BadLink(centre);
  const bridges = { up: to(link, RULES) };
  await using gateway = await BridgeSite.start({ ingest, actions: true, bridges });
  for (const [site, other] of [[centre, gateway], [gateway, centre]]) {
    await healed(gateway);
    // An earlier deletion must not take the place of the value.
    await report(site, "", "both");
    await healed(gateway);
    await report(gateway, "open", "out", "both");
    await report(centre, "open", "in");
    await healed(gateway);
    for (const each of [site, other]) {
      await until(
        "the values",
        async () => `${await valuesAt(each)}` === `${lines("open", ...WAYS)}`,
      );
    }
    await site.erase("+/+/door");
    link.open = false;
    await site.crash();
    await centre.act("forget-session", { client_id: "gateway" });
    link.open = true;
    await healed(gateway);
    assert.deepEqual([await valuesAt(site), await rowsAt(site, "t")], [[], []]);
    assert.deepEqual(await valuesAt(other), lines("open", ...WAYS));
    await report(other, "open", "both");
    await until("a new report", async () => (await valuesAt(site)).length === 2);
  }
});

Deno.test("D18.24 a retained message that another broker sends again is no new report", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { sessionPresent: false };
  const bridges = { up: to(peer, [rule("in", "kept/#")]) };
  await using site = await BridgeSite.start({ ingest, actions: true, bridges });
  const subscribe = async (nth: number) => {
    await peer.got("subscribe", nth);
    const properties = { messageExpiryInterval: 1 };
    peer.deliver(1, "kept/a/door", "open", { retain: true, properties });
    peer.deliver(2, "kept/b/door", "open", { retain: true });
    await peer.got("puback", 2 * nth);
  };
  await subscribe(1);
  await site.erase("kept/b/#");
  await until("the expiry", async () => (await valuesAt(site)).length === 0);
  peer.cut();
  await subscribe(2);
  assert.deepEqual(await rowsAt(site, "t"), ["kept/a/door"]);
  assert.ok(!(await valuesAt(site)).includes("kept/b/door=open"));
  peer.deliver(3, "kept/b/door", "open", { retain: true });
  await peer.got("puback", 5);
  assert.deepEqual(await rowsAt(site, "t"), ["kept/a/door", "kept/b/door"]);
});

Deno.test("D18.24 a value from after a setback of the clock is newer than those before it", () => {
  const after = (ms: number) => times.after(retainedText("a", "x", fromMilliseconds(ms)));
  const times = new OwnTimes([], 9_000);
  assert.equal(times.read(9_000), false);
  assert.equal(times.read(5_000), true);
  assert.deepEqual([4_000, 6_000, 9_500].map(after), [4_000, 9_000, 9_500]);
  assert.equal(times.read(1_000), true);
  assert.deepEqual(times.setbacks, [[9_000, 1_000]]);
});
