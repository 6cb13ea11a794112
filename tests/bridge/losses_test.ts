/** Which unsent records are a loss, how they are counted, and how often that is announced. */
import assert from "node:assert/strict";
import { LossTally } from "../../src/bridge/losses/tally.ts";
import { subscribed } from "../support/clients.ts";
import { DAY, HOUR, InProcessServer, MINUTE, SECOND, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { ScriptedPeer } from "./peers.ts";
import { Receiver } from "./receiver.ts";
import { rule, to } from "./sites.ts";

const channels = "log: {type: append, retention_period: 1h}\nstate: {type: latest}";

const start = (up: object, more = {}) =>
  InProcessServer.start({
    channels,
    alerts: "broker: true",
    more: `bridges: ${JSON.stringify({ up })}`,
    ...more,
  });
const report = async (server: InProcessServer) => (await server.answer("bridges")).bridges[0];
const lost = async (server: InProcessServer) =>
  (await server.problems("bridge_loss"))[0]?.split("So far: ")[1];

function runUntil(server: InProcessServer, test: () => unknown) {
  return until(`${test}`, async () => await test() || await server.time.pass(SECOND));
}

async function send(
  server: InProcessServer,
  count: number,
  topic = "log/a",
  payload = "1",
): Promise<void> {
  for (; count > 0; count -= 50) {
    await server.publish(
      ...Array.from({ length: Math.min(50, count) }, (): Sent => [topic, payload]),
    );
  }
}

async function outlastRetention(server: InProcessServer): Promise<void> {
  await server.time.leap(2 * HOUR);
  await runUntil(server, () => server.payloads("log").length === 0);
  await server.time.pass(2 * SECOND);
}

Deno.test("D18.73 records count at once while the link is down, and once across a reload and a restart", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  await using server = await start(to(peer, [rule("out", "log/#")]));
  await send(server, 600);
  await outlastRetention(server);
  const words = "600 records to a channel's retention";
  assert.equal(await lost(server), words);
  const up = to(peer, [rule("out", "log/#")], { keep_alive: "90s" });
  const reloading = server.reload({ more: `bridges: ${JSON.stringify({ up })}` });
  await runUntil(server, () => JSON.stringify(server.log).includes("a reload changed a bridge"));
  await reloading;
  assert.equal(await lost(server), words);
  await send(server, 5);
  await outlastRetention(server);
  const sum = await lost(server);
  assert.match(sum, /^(60)?5 records/);
  await server.restart();
  peer.open = true;
  await runUntil(server, async () => (await report(server)).lag_records === 0);
  assert.equal(await lost(server), sum);
});

Deno.test("D18.73 a webhook's losses and deliveries add up to what was acknowledged", async () => {
  using receiver = new Receiver();
  receiver.answer = () => 503;
  const topics = [{ direction: "out", filter: "plain", keep: "64KiB" }];
  await using server = await start(
    receiver.webhook([], { topics, batch_records: 20, publish_timeout: "10m" }),
  );
  await send(server, 600, "plain", "x".repeat(1_000));
  await runUntil(server, () => lost(server));
  receiver.answer = () => 204;
  await runUntil(server, async () => (await report(server)).lag_records === 0);
  assert.equal(parseInt(await lost(server)) + receiver.accepted.length, 600);
});

Deno.test("D18.73 a refused topic's loss shows while the topic still has records, and a skip is none", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => 0x87;
  await using server = await start(to(peer, [rule("out", "log/#")], { keep_alive: "65535s" }));
  await send(server, 4);
  await runUntil(
    server,
    async () => await server.act("skip-parked", { bridge: "up", topic: "log/a" }) === 200,
  );
  await runUntil(server, async () => (await report(server)).parked_topics === 1);
  assert.equal(await lost(server), undefined);
  await server.time.leap(40 * MINUTE);
  await send(server, 1);
  await server.time.leap(30 * MINUTE);
  assert.match(
    await runUntil(server, () => lost(server)),
    /^3 records to a channel's retention$/,
  );
});

Deno.test("D18.73 what was never kept, was replaced, erased, sent before a seek or an alert is no loss", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { maximumPacketSize: 200 } };
  const rules = ["log/#", "state/#"].map((filter) => rule("out", filter));
  rules.push(
    rule("out", "live", { keep: "none" }),
    rule("out", "$SYS/alerts/#", { topic: "alerts/$#" }),
  );
  await using server = await start(to(peer, rules));
  await send(server, 10);
  await runUntil(server, async () => (await report(server)).sent === 10);
  peer.open = false;
  peer.cut();
  await runUntil(server, async () => !(await report(server)).connected);
  assert.equal(await server.act("seek-bridge", { bridge: "up", to: 0 }), 200);
  await server.restart();
  for (const topic of ["live", "state/a", "log/private"]) await send(server, 3, topic);
  await runUntil(server, () => JSON.stringify(server.log).includes("bridge/up"));
  await server.answer("data?topic=log/private", "DELETE");
  await outlastRetention(server);
  peer.open = true;
  await runUntil(server, async () => (await report(server)).lag_records === 0);
  const { unsent } = await report(server);
  assert.ok(
    unsent.peer_refused > 0 && unsent.retention > 0 && unsent.superseded > 0,
    JSON.stringify(unsent),
  );
  assert.equal(await lost(server), undefined);
  await send(server, 1, "state/large", "x".repeat(300));
  assert.match(await runUntil(server, () => lost(server)), /^1 record to the peer's refusal/);
});

Deno.test("D18.73 expired messages that a buffer pushes out are no loss", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  await using server = await start(to(peer, [rule("out", "plain", { keep: "64KiB" })]));
  const large = "x".repeat(5_000);
  await server.publish(...Array(10).fill(["plain", large, { properties: { messageExpiry: 1 } }]));
  await server.time.leap(5 * SECOND);
  await send(server, 10, "plain", large);
  await runUntil(
    server,
    () => server.sql("SELECT 1 FROM records WHERE topic = 'plain'").length < 20,
  );
  await server.restart();
  await runUntil(server, async () => (await report(server)).unsent.keep_full > 0);
  assert.equal(await lost(server), undefined);
});

Deno.test("D18.73 neither expired nor erased records of a refused topic are a loss", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => 0x87;
  await using server = await start(
    to(peer, [rule("out", "log/#"), rule("out", "plain/#", { keep: "64KiB" })]),
  );
  const large = "x".repeat(5_000);
  await server.publish(
    ...Array(5).fill(["plain/a", large, { properties: { messageExpiry: 3_600 } }]),
  );
  await send(server, 5);
  await runUntil(server, async () => (await report(server)).parked_records === 10);
  peer.open = false;
  peer.cut();
  await runUntil(server, async () => !(await report(server)).connected);
  await server.answer("data?topic=log/a", "DELETE");
  await outlastRetention(server);
  await send(server, 12, "plain/b", large);
  await runUntil(server, async () => (await report(server)).parked_records < 5);
  assert.equal(await lost(server), undefined);
});

Deno.test("D18.73 a new bridge has not lost the records that were overdue before it", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  await using server = await InProcessServer.start({ channels });
  await send(server, 5);
  server.configure({
    more: `bridges: ${JSON.stringify({ up: to(peer, [rule("out", "log/#")]) })}`,
  });
  await server.restart(DAY);
  await until("retention", () => server.payloads("log").length === 0);
  await server.time.pass(2 * SECOND);
  assert.equal(await lost(server), undefined);
});

Deno.test("D18.73 a loss just before the broker went down raises its alert after hours of downtime", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { maximumPacketSize: 200 } };
  await using server = await start(to(peer, [rule("out", "log/#")]));
  const firing = async () => (await server.answer("alerts")).alerts.map(({ topic }) => topic);
  await until("the link", async () => (await report(server)).connected);
  // The clock stands still, so the loss is stored without its alert, as after a kill.
  await send(server, 1, "log/large", "x".repeat(300));
  await until("the loss", () => lost(server));
  assert.deepEqual(await firing(), []);

  await server.restart(2 * HOUR);
  using phone = await WireClient.connected(server.port);
  await subscribed(phone, "$SYS/alerts/broker/bridge_loss/up");
  await server.time.pass(MINUTE);
  const next = async () =>
    JSON.parse(new TextDecoder().decode((await phone.expectPublish()).payload));
  const { state, value } = await next();
  assert.equal(state, "firing");
  assert.match(value, /So far: 1 record to the peer's refusal/);
  await runUntil(server, async () => (await firing()).length === 0);
  assert.equal((await next()).state, "resolved");
});

Deno.test("D18.73 a week of losses causes a few messages, the last of which has the total", () => {
  for (const everyMs of [5 * SECOND, MINUTE, 15 * MINUTE, 48 * MINUTE]) {
    const tally = new LossTally(0);
    const messages = new Set();
    for (let now = 0; now < tally.lastAt + HOUR; now += 5 * SECOND) {
      if (now < 7 * DAY && now % everyMs === 0) tally.add("retention", 1, false, now);
      messages.add(tally.announce(now));
    }
    assert.ok(messages.size <= 10, `${messages.size} messages`);
    assert.equal([...messages].at(-1), tally.words);
  }
});
