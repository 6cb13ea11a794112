/** The times of bridged rows when the brokers' clocks differ. `clock_steps_test.ts` sets the clocks. */
import assert from "node:assert/strict";
import { type ClockRun, correctionOf } from "../../src/broker/peers/clock_runs.ts";
import { digest } from "../../src/broker/publishing/messages.ts";
import { DAY, HOUR, InProcessServer, MINUTE } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { bridgeTo, caughtUp } from "./linked.ts";
import { rule } from "./sites.ts";

const channels = "log: {type: append}\nstate: {type: latest}";
const TABLES = `ingest: {routes: [{filter: "+/a", table: usual, columns: {t: REAL}},
  {filter: "+/a", table: here, received_at: here}, {filter: "+/a", table: given, received_at: origin}]}\n`;
const LOG = rule("out", "log/#");

/** Returns the ages of the rows by the broker's clock, in whole minutes. */
function agesAt(server: InProcessServer, table = "usual"): number[] {
  return server.sql(`SELECT _received_at FROM ${table} ORDER BY _id`)
    .map((ms) => Math.round((server.now - Number(ms)) / MINUTE));
}

/** Starts a broker whose clock is so far ahead of that of other new ones. */
async function started(aheadMs: number, more = "") {
  const server = new InProcessServer({ channels, more });
  server.time.passAtOnce(aheadMs);
  await server.start();
  return server;
}

for (const [kind, aheadMs] of [["behind", -3 * DAY], ["ahead", 3 * DAY]] as const) {
  Deno.test(`D18.93 a backlog keeps its age over two hops whose clocks are ${kind}`, async () => {
    await using centre = await started(9 * DAY, TABLES);
    await using middle = await started(9 * DAY + aheadMs);
    await using gateway = await started(9 * DAY + 2 * aheadMs);
    await gateway.publish(["log/a", { t: 1 }], ["state/a", { t: 2 }]);
    const rules = [LOG, rule("out", "state/#")];
    gateway.configure({ more: bridgeTo(middle, rules) });
    await gateway.restart(2 * HOUR);
    await caughtUp(gateway);
    middle.configure({ more: bridgeTo(centre, rules) });
    await gateway.stop();
    await middle.restart(HOUR);
    await caughtUp(middle);
    assert.deepEqual(agesAt(centre), [180, 180]);
    assert.deepEqual(agesAt(centre, "given"), [180, 180]);
    assert.deepEqual(agesAt(centre, "here"), [0, 0]);

    assert.equal(await middle.act("seek-bridge", { bridge: "up", to: 0 }), 200);
    await caughtUp(middle);
    assert.deepEqual(agesAt(centre), [180, 180]);
  });

  Deno.test(`D18.93 what a bridge fetches from a clock that is ${kind} keeps its age`, async () => {
    await using far = await started(9 * DAY + aheadMs);
    await far.publish(["log/a", { t: 1 }], ["state/a", { t: 2 }]);
    await far.restart(2 * HOUR);
    const rules = [rule("in", "log/#"), rule("in", "state/#")];
    await using near = await started(9 * DAY, TABLES + bridgeTo(far, rules));
    await until("the rows", () => agesAt(near).length === 2);
    await caughtUp(near);
    assert.deepEqual(agesAt(near), [120, 120]);
  });
}

Deno.test("D18.93 a clock that drifts while the link stays up is measured again", async () => {
  await using centre = await started(0, TABLES);
  await using gateway = await started(0, bridgeTo(centre, [LOG], { keep_alive: "10h" }));
  await gateway.publish(["log/b", "1"]);
  await caughtUp(gateway);
  centre.time.passAtOnce(30 * MINUTE);
  gateway.time.passAtOnce(10 * MINUTE + 1_000);
  await until("a row with the centre's time", async () => {
    await gateway.publish(["log/a", { t: 1 }]);
    await caughtUp(gateway);
    return agesAt(centre).at(-1) === 0;
  });
  assert.deepEqual(gateway.log.lines.filter((line) => /link down/.test(JSON.stringify(line))), []);
});

Deno.test("D18.93 only a written origin takes a time that nobody has corrected", async () => {
  await using centre = await started(0, TABLES);
  const payload = new TextEncoder().encode('{"t":1}');
  const userProperties: [string, string][] = [
    ["saguin-via", `${digest({ topic: "log/a", payload })};1;other`],
    ["saguin-received", `${centre.now - HOUR}`],
  ];
  await centre.publish(["log/a", payload, { properties: { userProperties } }]);
  assert.deepEqual([agesAt(centre), agesAt(centre, "given")], [[0], [60]]);
});

Deno.test("D18.93 a backlog fires an alert by its own times", async () => {
  const alerts = "alerts: {rules: {warm: {table: usual, value: t, above: 8, for: 1h}}}";
  await using centre = await started(9 * DAY, TABLES + alerts);
  await using gateway = await started(0);
  await gateway.publish(["log/a", { t: 9 }]);
  await gateway.restart(2 * HOUR);
  await gateway.publish(["log/a", { t: 10 }]);
  await gateway.reload({ more: bridgeTo(centre, [LOG]) });
  await caughtUp(gateway);
  await centre.time.pass(2_000);
  const { alerts: firing } = await centre.answer("alerts");
  assert.deepEqual(firing.map(({ rule }) => rule), ["warm"]);
});

Deno.test("D18.94 the timestamps of an earlier run follow the clock that has continued it", () => {
  const now = Date.UTC(2027, 0, 9);
  const run = (firstMs: number, steppedMs = 0, aheadMs?: number): ClockRun => ({
    epochs: [1, 1],
    steppedMs,
    firstMs,
    lastMs: firstMs + steppedMs,
    peers: aheadMs === undefined ? [] : [["up", aheadMs]],
  });
  const peer = (aheadMs: number) => ({ bridge: "up", aheadMs });
  // Two restarts, and then NTP.
  assert.equal(correctionOf([run(now), run(now), run(now, DAY)], 0, peer(0)), DAY);
  // The first run had the peer's time, and a power cut has left the clock a day behind.
  assert.equal(correctionOf([run(now, 0, 0), run(now, DAY)], 0, peer(0)), 0);
  assert.equal(correctionOf([run(now, 0, 0), run(now)], 0, peer(DAY)), -DAY);
  // NTP had set the first run's clock.
  assert.equal(correctionOf([run(now - DAY, DAY), run(now, DAY)], 0, peer(0)), 0);
  // A later run has compared the clock that it continued.
  assert.equal(correctionOf([run(now), run(now, 0, DAY), run(now + DAY)], 0, peer(0)), DAY);
  // The board has booted in 1970.
  assert.equal(correctionOf([run(now), run(0)], 0, peer(now)), -now);
  assert.equal(correctionOf([run(now), run(0, now)], 0, peer(0)), 0);
  // Nothing is known of a run before the noted ones.
  assert.equal(correctionOf([run(now, DAY)], -1, peer(0)), 0);
});
