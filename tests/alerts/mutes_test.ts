/** What an operator can mute, and what receivers then get. */
import assert from "node:assert/strict";
import { DAY, HOUR, MINUTE, SECOND } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { door, MuteSite, OPEN, rules, WARM } from "./mute_site.ts";

const BARN = { rule: "open", topic: "doors/barn" };
const iso = (ms: number) => new Date(ms).toISOString();

Deno.test("K31 a muted alert stays in view with what the readings say, while others go on", async () => {
  await using site = await MuteSite.open({ alerts: `repeat_interval: 1h\n${rules(OPEN)}` });
  await site.publish(door("barn", true));
  const [fired] = await site.news();
  const until = iso(site.now + 8 * HOUR);
  assert.deepEqual(await site.mute({ ...BARN, for: "8h" }), {
    status: 200,
    done: 1,
    muted: 1,
    until,
  });
  assert.deepEqual(await site.news(2 * HOUR), []);
  await site.publish(door("barn", false), door("shed", true));
  await site.restart();
  assert.deepEqual(await site.texts(), ["Alert open: open of doors/shed is true."]);
  const { alerts, alerts_by_rule: [{ firing, muted, first }] } = await site.answer(
    "overview/status",
  );
  assert.deepEqual([firing, muted, first.topic], [2, 1, "doors/shed"]);
  assert.deepEqual(alerts[1], {
    ...fired,
    table: "doors",
    value_column: "open",
    muted_until: until,
    holds: false,
    text_now: "open of doors/barn is false.",
  });
  assert.equal((await site.answer("alerts/status")).rules[0].muted, 1);

  await site.publish(door("shed", false), door("barn", true));
  await site.mute({ ...BARN, for: "1d" });
  assert.deepEqual(await site.texts(23 * HOUR), ["Resolved open: open of doors/shed is false."]);
  await site.mute({ ...BARN, for: "1m" });
  assert.deepEqual(await site.texts(MINUTE), [
    "Alert open: open of doors/barn is true. The mute has ended.",
  ]);
  assert.equal((await site.mute({ ...BARN, for: "0s" })).muted, 0);
  assert.deepEqual(await site.news(59 * MINUTE), []);
  assert.match(`${await site.texts(MINUTE)}`, /The alert has lasted 1d/);
});

Deno.test("K31 the mute of a rule leaves later alerts alone, and one message counts those that still fire", async () => {
  await using site = await MuteSite.open();
  await site.publish(...["a", "b", "c", "d"].map((name) => door(name, true)));
  await site.news();
  assert.equal((await site.mute({ rule: "open", for: "1w" })).muted, 4);
  await site.publish(door("a", false), door("b", false), door("b", true), door("late", true));
  assert.deepEqual(await site.texts(), ["Alert open: open of doors/late is true."]);
  await site.restart(7 * DAY);
  assert.deepEqual(await site.texts(), [
    "Resolved open: open of doors/a is false.",
    "Alert open: open of doors/d is true. The mute has ended, and 3 alerts still fire.",
  ]);
  await site.restart();
  await site.publish(door("c", false));
  assert.deepEqual(await site.texts(), ["Resolved open: open of doors/c is false."]);
});

Deno.test("K31 a changed limit keeps a mute, and dismissing, deleting and removing resolve at once", async () => {
  await using site = await MuteSite.open();
  await site.publish(...[1, 2, 3, 4].map((id) => ["radio/pi", { id, temp: id }] as const));
  assert.equal((await site.mute({ rule: "warm", topic: "radio/pi", by: 4, for: "1h" })).muted, 1);
  assert.equal((await site.mute({ rule: "warm", topic: "radio/pi", for: "1h" })).muted, 4);
  await site.news();
  await site.reload({ alerts: rules(WARM.replace("above: 0", "above: 1")) });
  await until("the new limit", async () => (await site.history()).length === 1);
  assert.deepEqual(await site.news(), []);
  const resolved = async () => (await site.news()).map(({ state, by }) => `${state} ${by}`);
  await site.act("dismiss-device", { topic: "radio/pi", by: "2" });
  await site.answer("ingest/radio/3", "DELETE");
  assert.deepEqual(await resolved(), ["resolved 2", "resolved 3"]);
  await site.stop();
  site.configure({ alerts: rules(OPEN) });
  await site.start();
  assert.deepEqual((await resolved()).sort(), ["resolved 1", "resolved 4"]);
  assert.deepEqual(await site.history(), [
    "warm radio/pi 4 removed",
    "warm radio/pi 2 dismissed",
    "warm radio/pi 1 resolved",
  ]);
  assert.deepEqual(site.sql("SELECT topic FROM latest_values WHERE topic LIKE 'device/%'"), []);
  assert.deepEqual(await site.news(HOUR), []);
});

Deno.test("K31 a muted outage keeps its devices quiet after its grace", async () => {
  const offline = "offline: {table: doors, value: state, equals: offline, for: 1m}";
  await using site = await MuteSite.open({ alerts: `outage_grace: 10m\n${rules(offline)}` });
  await site.rulesHaveRead();
  const names = [1, 2, 3, 4, 5];
  for (const n of names) {
    const will = { topic: `doors/${n}`, payload: '{"state": "offline"}', qos: 1 };
    (await WireClient.connected(site.port, { clientId: `door${n}`, will })).close();
  }
  await until("the Wills", () => site.sql("SELECT 1 FROM doors").length === names.length);
  assert.match(`${await site.texts(MINUTE)}`, /^Alert offline: many devices have lost/);
  assert.equal((await site.mute({ rule: "offline", topic: "", for: "1h" })).muted, 5);
  assert.deepEqual(await site.news(20 * MINUTE), []);
  await site.publish(...names.slice(1).map((n) => [`doors/${n}`, { state: "online" }] as const));
  await site.restart();
  assert.deepEqual(await site.news(), []);
  const [{ holds, text_now }] = (await site.answer("alerts")).alerts;
  assert.deepEqual([holds, text_now], [true, "1 firing without a message of their own."]);
  assert.deepEqual((await site.news(HOUR)).map(({ state, topic }) => `${state} ${topic}`), [
    "firing doors/1",
    "resolved ",
  ]);
  assert.deepEqual(await site.history(), ["offline resolved"]);
});

Deno.test("K33 an operator mutes only what it may see, and gets a clear answer to bad input", async () => {
  await using site = await MuteSite.open();
  await site.publish(door("barn", true), ["radio/pi", { id: 1, temp: 5 }]);
  const status = async (body: object, operator?: string) =>
    (await site.mute({ for: "1h", ...body }, operator)).status;
  assert.equal(await status(BARN, "viewer"), 403);
  assert.equal(await status({ rule: "warm" }, "doorman"), 404);
  for (const body of [{ rule: "none" }, { ...BARN, by: "1" }, { ...BARN, topic: "doors/+" }]) {
    assert.equal(await status(body), 404);
  }
  for (const period of ["31d", "60", "-1h", "", "soon", 60, undefined, "9".repeat(30) + "s"]) {
    assert.equal(await status({ ...BARN, for: period }), 400, `${period}`);
  }
  for (const body of [{}, { ...BARN, topic: 1 }, { ...BARN, by: null }, { ...BARN, until: "" }]) {
    assert.equal(await status(body), 400);
  }
  assert.ok((await site.answer("alerts")).alerts.every((alert) => !("muted_until" in alert)));
  assert.equal(await status({ ...BARN, for: "30d" }, "doorman"), 200);
  assert.equal(await status({ rule: "warm" }, "actor"), 200);
});

Deno.test("K33 the broker's own alert needs the rights of saving, and names clients only to some", async () => {
  await using site = await MuteSite.open({
    alerts: "broker: true",
    limits: "max_message_size: 32KiB\nsession_queue_bytes: 64KiB\nburst_bytes: 0",
  });
  const lose = async (clientId: string) => {
    const properties = { sessionExpiry: 604_800 };
    const client = await WireClient.connected(site.port, { clientId, properties });
    await client.subscribe({ packetId: 1, subscriptions: [{ filter: clientId, qos: 1 }] });
    await client.expect("suback");
    await client.disconnect();
    await until("the absence", () => site.broker.sessions.get(clientId).link === undefined);
    await site.publish(...Array.from({ length: 5 }, () => [clientId, "x".repeat(30_000)] as const));
    await site.time.pass(5 * SECOND);
  };
  await lose("secret1");
  const [{ topic, text }] = await site.news();
  assert.match(text, /secret1/);
  const own = { rule: "broker", topic, for: "1w" };
  assert.equal((await site.mute(own, "doorman")).status, 404);
  assert.equal((await site.mute(own, "actor")).status, 403);
  assert.equal((await site.mute(own, "plain")).status, 403);
  assert.equal((await site.mute(own, "owner")).status, 200);
  await lose("secret2");
  assert.deepEqual(await site.news(HOUR), []);
  const seen = async (operator: string, path: string) =>
    JSON.stringify(await site.answerFor(operator, path));
  assert.doesNotMatch(await seen("viewer", "alerts"), /secret/);
  assert.match(await seen("viewer", "alerts"), /text_now/);
  await until("the problem to end", async () => {
    assert.deepEqual(await site.news(6 * HOUR), []);
    return (await site.history()).length > 0;
  });
  await site.restart();
  assert.match(await seen("operator", "alerts/history"), /secret2/);
  assert.match(await seen("viewer", "alerts/history"), /"text":"Alert broker: [^"]* lost/);
  assert.doesNotMatch(await seen("viewer", "alerts/history"), /secret/);
  assert.deepEqual(await site.history("filter=secret", "viewer"), []);
  assert.deepEqual(await site.history("", "doorman"), []);
  await site.time.pass(2 * SECOND);
  await site.mute({ ...own, for: "0s" });
  assert.deepEqual((await site.news()).map(({ state }) => state), ["resolved"]);
});

Deno.test("the message at the end of a mute claims no period that has not passed, and names a wait", async () => {
  const rule = "warm: {table: radio, value: temp, above: 0, for: 10m, keep_firing_for: 5m}";
  await using site = await MuteSite.open({ alerts: rules(rule) });
  const read = (temp) => site.publish(["radio/a", { temp }]);
  await read(3);
  await site.news(10 * MINUTE);
  await site.mute({ rule: "warm", for: "1h" });
  await read(-1);
  await site.news(58 * MINUTE);
  await read(2);
  assert.equal((await site.answer("alerts")).alerts[0].text_now, "temp of radio/a is 2, above 0.");
  assert.deepEqual(await site.texts(2 * MINUTE), [
    "Alert warm: temp of radio/a is 2, above 0. The mute has ended.",
  ]);
  await site.mute({ rule: "warm", for: "1m" });
  await read(-2);
  assert.deepEqual(await site.texts(MINUTE), [
    "Alert warm: temp of radio/a is -2. The mute has ended. This alert ends once all has been well for 5m.",
  ]);
});

Deno.test("K31 the message that counts is about a device whose condition holds", async () => {
  await using site = await MuteSite.open({
    alerts: rules("open: {table: doors, value: open, equals: true, keep_firing_for: 2h}"),
  });
  await site.rulesHaveRead();
  await site.publish(door("a", true), door("b", true));
  await site.news();
  const differ = async () => (await site.answer("overview/status")).alerts_by_rule[0].mutes_differ;
  await site.mute({ rule: "open", topic: "doors/a", for: "7d" });
  await site.mute({ rule: "open", topic: "doors/b", for: "1h" });
  assert.equal(await differ(), true);
  await site.mute({ rule: "open", for: "1h" });
  assert.equal(await differ(), undefined);
  await site.publish(door("b", false));
  assert.deepEqual(await site.texts(HOUR), [
    "Alert open: open of doors/a is true. The mute has ended, and 2 alerts still fire.",
  ]);
});
