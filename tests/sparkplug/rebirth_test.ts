import assert from "node:assert/strict";
import { RebirthSchedule } from "../../src/sparkplug/rebirth_schedule.ts";
import { BridgeSite, Ear, publish, rule, to } from "../bridge/sites.ts";
import { ManualTime } from "../broker/rig.ts";
import { decodePayload } from "../../src/ingest/payloads/sparkplug_schema.ts";
import { fields, INT32, sparkplug } from "../ingest/sparkplug.ts";

const MINUTE = 60_000;
const ON = "sparkplug: {request_rebirth: true}";

Deno.test("N94 a centre asks a node behind a gateway for a rebirth, once", async () => {
  const ingest = 'routes: [{filter: "north/spBv1.0/#", table: plant, payload: sparkplug}]';
  await using centre = await BridgeSite.start({ mqtt: ON });
  await centre.reload({ mqtt: ON, ingest });
  const rules = [
    rule("out", "spBv1.0/#", { topic: "north/spBv1.0/$#" }),
    rule("in", "north/spBv1.0/+/NCMD/+", { topic: "spBv1.0/$1/NCMD/$2" }),
  ];
  await using gateway = await BridgeSite.start({ bridges: { up: to(centre, rules) } });
  await gateway.bridge();
  using nodes = await Ear.at(gateway, "spBv1.0/+/NCMD/+");
  const data = (rest: string) => ({
    topic: `spBv1.0/g/${rest}`,
    payload: sparkplug(1, { alias: 1, int: 5 }),
  });
  const birth = sparkplug(1, { name: "t", alias: 1, type: INT32 });
  await publish(gateway, { topic: "spBv1.0/g/NBIRTH/known", payload: birth }, data("NDATA/known"));
  await publish(gateway, data("DCMD/commanded/vat"), data("DDATA/lost/vat"), data("NDATA/lost"));

  const { topic, qos, retain, payload } = await nodes.next();
  assert.deepEqual([topic, qos, retain], ["spBv1.0/g/NCMD/lost", 0, false]);
  const at = Number(decodePayload(payload).timestamp);
  assert.ok(Math.abs(at - Date.now()) < 10 * MINUTE);
  const metric = fields({ 1: "Node Control/Rebirth", 3: at, 4: 11, 14: 1 });
  assert.deepEqual([...payload], [...fields({ 1: at, 2: metric })]);

  const death = { topic: "spBv1.0/g/NDEATH/known", payload: sparkplug(1) };
  await publish(gateway, data("NDATA/lost"), death, data("NDATA/known"));
  assert.equal((await nodes.next()).topic, "spBv1.0/g/NCMD/known");

  await centre.reload({ ingest });
  await publish(centre, { ...data(""), topic: "north/spBv1.0/g/NDATA/unasked" });
  await centre.reload({ mqtt: ON, ingest });
  await publish(gateway, data("NDATA/lost"), data("NDATA/last"));
  assert.equal((await nodes.next()).topic, "spBv1.0/g/NCMD/last");
  await centre.said(/asked a Sparkplug node for a rebirth.*NCMD\/last/);
  assert.equal(await centre.said(/asked a Sparkplug node for a rebirth/), 3);
});

Deno.test("a channel with start: tail passes a request on, and does not replay it", async () => {
  await using site = await BridgeSite.start({
    mqtt: ON,
    ingest: 'routes: [{filter: "spBv1.0/#", table: plant, payload: sparkplug}]',
    channels: 'plant: {type: append, filter: "spBv1.0/#", start: tail}',
  });
  const payload = sparkplug(1, { alias: 1, int: 5 });
  for (const node of ["first", "second"]) {
    using nodes = await Ear.at(site, "spBv1.0/+/NCMD/+");
    await publish(site, { topic: `spBv1.0/g/NDATA/${node}`, payload });
    assert.equal((await nodes.next()).topic, `spBv1.0/g/NCMD/${node}`);
  }
});

/** Returns the minutes at which a node is asked. `second` runs once a second. */
function minutesAsked(minutes: number, second: (schedule: RebirthSchedule, at: number) => void) {
  const time = new ManualTime();
  const asked: number[] = [];
  const schedule = new RebirthSchedule(time, time, () => asked.push(time.monotonic() / MINUTE));
  for (let at = 0; at < minutes * 60; at++) {
    second(schedule, at);
    time.passAtOnce(1_000);
  }
  return asked;
}

Deno.test("N94 the wait doubles while no birth comes, or while births do not help", () => {
  assert.deepEqual(minutesAsked(20, (it) => it.missed("n", "n")), [0, 1, 3, 7, 15]);
  const uncured = minutesAsked(20, (it, at) => {
    if (at % 60 === 1) it.born("n", "n");
    it.missed("n", "n/d");
  });
  assert.deepEqual(uncured, [0, 1, 3, 7, 15]);
});

Deno.test("N94 a new fault is asked about at once, but never twice in a minute", () => {
  const flapping = minutesAsked(4, (it, at) => {
    if (at % 10 === 1) it.born("n", "n");
    if (at % 10 === 2) it.died("n", "n");
    if (at % 10 !== 1) it.missed("n", "n");
  });
  assert.deepEqual(flapping, [0, 1, 2, 3, 4]);
  const later = minutesAsked(84, (it, at) => {
    if (at < 500 || at >= 80 * 60) it.missed("n", "n");
    if (at === 500) it.born("n", "n");
  });
  assert.deepEqual(later, [0, 1, 3, 7, 80, 81, 83]);
});

Deno.test("N94 a birth later in a backlog cancels the request, unless it is another device's", () => {
  const backlog = (born: string) =>
    minutesAsked(3, (it, at) => {
      if (at < 5) it.missed("n", "n/vat");
      if (at === 5) it.born("n", born);
    });
  assert.deepEqual(["n", "n/vat", "n/pump"].map(backlog), [[0], [0], [0, 1]]);
});

Deno.test("N94 beyond 10,000 nodes, none is forgotten within its minute", () => {
  const due: (() => void)[] = [];
  let [now, asked] = [0, 0];
  const timers = {
    after: (_: number, fire: () => void) => (due.push(fire), { cancel() {} }),
    stop() {},
  };
  const schedule = new RebirthSchedule({ monotonic: () => now }, timers, () => asked++);
  for (let n = 0; n < 10_050; n++) schedule.missed(`n${n}`, "");
  for (const fire of due.splice(0)) fire();
  assert.equal(asked, 10_000);
  now = MINUTE;
  schedule.missed("new", "");
  assert.equal(due.length, 1);
});
