/** Boards without a real-time clock at either end of a bridge, as real processes with libfaketime. */
import assert from "node:assert/strict";
import { replaceFile } from "../../src/platform/files.ts";
import { executable, temporaryPlace } from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, type Plan, publish, rule, to } from "./sites.ts";

const LIBRARY = `/usr/lib/${Deno.build.arch}-linux-gnu/faketime/libfaketimeMT.so.1`;
const HOUR_MS = 3_600_000;
const TABLE = `ingest: {routes: [{filter: "+/a", table: t, columns: {n: REAL},
  rollups: [{table: hourly, every: 1h, values: [n]}]}]}\n`;

/** Starts a site whose clock is so many hours off. */
async function withClock(hours: number, plan: Plan) {
  const place = temporaryPlace();
  const file = `${place.directory}/clock`;
  const set = (hours: number) =>
    replaceFile(file, new TextEncoder().encode(`${hours < 0 ? "" : "+"}${hours}h`));
  set(hours);
  const command = [
    "env",
    `LD_PRELOAD=${LIBRARY}`,
    `FAKETIME_TIMESTAMP_FILE=${file}`,
    "FAKETIME_NO_CACHE=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
    "FAKETIME_FORCE_MONOTONIC_FIX=0",
    executable(),
  ];
  const site = await BridgeSite.start({ ...plan, command }, place);
  const setByNtp = async () => {
    set(0);
    await site.said(/the stored times were corrected/);
  };
  return Object.assign(site, { set, setByNtp });
}

function numbersOf(site: BridgeSite, query: string): number[] {
  using database = openDatabase(site.broker.database);
  return database.prepare(query).all().map((row) => Number(Object.values(row)[0]));
}

/** Returns the ages of the rows in whole hours, once there are `count`. */
async function agesAt(site: BridgeSite, count: number): Promise<number[]> {
  const times = () => numbersOf(site, "SELECT _received_at FROM t ORDER BY n");
  await until("the rows", () => times().length >= count);
  return times().map((ms) => Math.round((Date.now() - ms) / HOUR_MS) + 0);
}

Deno.test("D18.94 a gateway's rows follow a step that comes after a restart, or while the link is up", async () => {
  await using centre = await BridgeSite.start({ more: TABLE });
  using link = new BadLink(centre);
  link.open = false;
  const bridges = { up: to(link, [rule("out", "log/#"), rule("out", "plain/#")]) };
  await using gateway = await withClock(-72, { bridges });
  await publish(gateway, 'log/a={"n":1}', 'plain/a={"n":2}');
  await gateway.crash();
  await publish(gateway, 'log/a={"n":3}');
  await gateway.setByNtp();
  link.open = true;
  assert.deepEqual(await agesAt(centre, 3), [0, 0, 0]);

  const other = { up: to(centre, [rule("out", "log/#")], { client_id: "other" }) };
  await using linked = await withClock(-72, { bridges: other });
  await publish(linked, 'log/a={"n":4}');
  await agesAt(centre, 4);
  await linked.setByNtp();
  await publish(linked, 'log/a={"n":5}');
  assert.deepEqual(await agesAt(centre, 5), [0, 0, 0, 0, 0]);
});

Deno.test("D18.93 a step of the centre's clock moves the rows that it has dated before its start", async () => {
  await using centre = await withClock(-72, { more: TABLE });
  using link = new BadLink(centre);
  link.open = false;
  const plan = { bridges: { up: to(link, [rule("out", "log/#")]) } };
  await using gateway = await withClock(-48, plan);
  await publish(gateway, 'log/a={"n":1}');
  await gateway.broker.stop();
  // Two days pass while the gateway is off.
  gateway.set(0);
  await gateway.broker.startAgain();
  link.open = true;
  assert.deepEqual(await agesAt(centre, 1), [120]);
  const buckets = () => numbersOf(centre, "SELECT _bucket FROM hourly");
  await until("the rollup", () => buckets().length > 0);

  await centre.setByNtp();
  assert.deepEqual(await agesAt(centre, 1), [48]);
  await until("the moved bucket", () => buckets().length > 0);
  const [at] = numbersOf(centre, "SELECT _received_at FROM t");
  assert.deepEqual(buckets(), [at - at % HOUR_MS]);
  await publish(gateway, 'log/a={"n":2}');
  assert.deepEqual(await agesAt(centre, 2), [48, 0]);
});

Deno.test("D18.93 a reading from an unset clock that nothing has corrected gets the centre's time", async () => {
  await using centre = await BridgeSite.start({ more: TABLE });
  using link = new BadLink(centre);
  link.open = false;
  const bridges = { up: to(link, [rule("out", "log/#")]) };
  await using gateway = await withClock(-400_000, { bridges });
  await publish(gateway, 'log/a={"n":1}');
  await gateway.broker.stop();
  gateway.set(0);
  await gateway.broker.startAgain();
  link.open = true;
  assert.deepEqual(await agesAt(centre, 1), [0]);
});
