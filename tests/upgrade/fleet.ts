/**
 * A gateway and the backup of its centre. They hold the notes of a bridge's progress, of an import
 * whose rows have expired, of an unset clock, of a webhook and of Wills. On SQLite, the gateway has
 * also salvaged its database. As a program, this file lets a release store them, with libfaketime:
 *
 *     SAGUIN_BIN=EXECUTABLE deno run -A tests/upgrade/fleet.ts fixtures/stored/schema-22-0ae012c6
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { dirname } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { FAKETIME } from "../alerts/site.ts";
import { healed, retained, rowsAt } from "../bridge/disks.ts";
import { Receiver } from "../bridge/receiver.ts";
import { BridgeSite, Ear, numbered, type Plan, publish, rule, to } from "../bridge/sites.ts";
import { fill, topicsIn } from "../crash/on_damage.ts";
import { PostgresServer } from "../interop/postgresql/support/server.ts";
import { dump } from "../interop/postgresql/support/stored.ts";
import { executable, type Place, runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { zeroPage } from "../support/database.ts";
import { SECRET } from "../support/guarded.ts";
import { ask, basic } from "../support/http.ts";
import { sleep, until } from "../support/wait.ts";
import { CENTURY, type Kind, KINDS, query, RELEASES, session } from "./contents.ts";

export const RELEASES_WITH_FLEET = RELEASES.slice(5);

const STORED_FILE = /\.(db|db-wal|salvage\.json|snapshot|manifest|sessions|broadcast)$/;
const READINGS = numbered(30, (n) => `log/${n + 10}`);
/** The centre's backup has so many of the readings. */
const BACKED_UP = 10;
/** The salvage has lost some of these. */
const EVENTS = numbered(100, (n) => `events/${n + 1}`);
const HISTORY = "time,topic,n\n2026-03-01 14:00,meter/a,30\n2026-03-02 14:00,meter/a,12\n";
const WILL = { topic: "wills", payload: "gone", qos: 1, properties: { willDelay: CENTURY } };
/** It reaches back to after 1970, and does not end while the files lie in the repository. */
const DECADES = "15000d";
const MARKS =
  "SELECT payload FROM latest_values WHERE channel = '$saguin/undated' AND topic = 'old'";

const TABLES = [["meter/#", "meters", "30d"], ["old/#", "brief", "1s"]].map(
  ([filter, table, period]) => ({
    filter,
    table,
    columns: { n: "INTEGER" },
    retention_period: period,
    rollups: [{ table: `${table}_daily`, every: "1d", values: ["n"] }],
  }),
);

/** Where the two brokers keep their data. Each has its own schema on the server. */
interface Storage {
  readonly kind: Kind;
  readonly server?: PostgresServer;
}

const hasTables = ({ kind }: Storage) => kind !== "snapshots";
const isSqlite = (storage: Storage) => hasTables(storage) && storage.server === undefined;

function centrePlan({ server }: Storage): Plan {
  return {
    ...server && { url: server.url, providerKeys: "schema: centre" },
    channels: undefined,
    ingest: 'routes: [{filter: "log/#", table: t}]',
  };
}

function gatewayPlan(storage: Storage, { directory }: Place, bridges: Plan["bridges"]): Plan {
  return {
    provider: hasTables(storage) ? "sqlite" : "memory",
    url: storage.server?.url,
    snapshotDir: directory,
    providerKeys: isSqlite(storage) ? "on_damage: salvage" : undefined,
    actions: true,
    limits: `max_session_expiry: ${CENTURY}s`,
    channels: "log: {type: append}\nevents: {type: append}\n" +
      `old: {type: append, retention_period: ${DECADES}}`,
    ingest: hasTables(storage) ? `routes: ${JSON.stringify(TABLES)}` : undefined,
    bridges,
  };
}

function bridgesTo(centre: BridgeSite, phone: Receiver): Plan["bridges"] {
  return {
    up: to(centre, [rule("out", "log/#", { resend_lost: true })], { status_topic: "status" }),
    phone: phone.webhook(["lamp"], { send_existing_values: true }),
  };
}

async function importHistory({ broker }: BridgeSite, zone: string) {
  const file = `${broker.directory}/history.csv`;
  Deno.writeTextFileSync(file, HISTORY);
  const flags = ["--table=meters", `--time-zone=${zone}`, "--config", broker.configurationPath];
  const { code, stdout, stderr } = await runToEnd(["--import", file, ...flags]);
  return { code, said: stdout + stderr };
}

async function column(
  { server }: Storage,
  { broker }: BridgeSite,
  sql: string,
): Promise<unknown[]> {
  return (await server?.sql("saguin", sql))?.map(([cell]) => cell) ?? query(broker.database, sql);
}

async function sums(storage: Storage, gateway: BridgeSite): Promise<number[]> {
  return (await column(storage, gateway, "SELECT n_sum FROM meters_daily ORDER BY 1")).map(Number);
}

async function storeSalvage({ broker }: BridgeSite): Promise<void> {
  await fill(broker, "events");
  await broker.stop();
  zeroPage(broker.database, "records");
  await broker.startAgain();
  // The broker stops when a reader meets the damage, and the next start salvages.
  using _reader = await Ear.at(broker, "events/#", 0);
  assert.equal((await broker.ended).code, 1);
  await broker.startAgain();
  await broker.line(/a damaged database was salvaged/);
}

async function storeUndated(gateway: BridgeSite): Promise<void> {
  const { broker } = gateway;
  await broker.stop();
  const seconds = Math.round(Date.now() / 1_000) - 60;
  const clock = [`FAKETIME=-${seconds}`, "FAKETIME_DONT_FAKE_MONOTONIC=1"];
  broker.command = ["env", `LD_PRELOAD=${FAKETIME}`, ...clock, executable()];
  await broker.startAgain();
  await publish(gateway, 'old/a={"n":1}');
  await broker.stop();
  broker.command = undefined;
}

/** Ends a broker in the way of the kind, and keeps what it has stored under `name`. */
async function keep(
  { kind, server }: Storage,
  { broker }: BridgeSite,
  target: string,
  name: string,
) {
  // Acknowledgements are written a moment after they came, and nothing tells a client when.
  await sleep(1_000);
  await broker[kind === "killed" ? "kill" : "stop"]();
  if (server !== undefined) {
    const sql = await dump(server, name === "centre" ? name : undefined);
    return Deno.writeFileSync(`${target}/${name}.sql.gz`, gzipSync(sql, { level: 9 }));
  }
  for (const file of filesBelow(broker.directory).filter((file) => STORED_FILE.test(file))) {
    const bytes = gzipSync(Deno.readFileSync(`${broker.directory}/${file}`), { level: 9 });
    write(`${target}/${name}-${kind}/${file}.gz`, bytes);
  }
}

function filesBelow(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" });
}

function write(path: string, bytes: Uint8Array, mode?: number): void {
  Deno.mkdirSync(dirname(path), { recursive: true });
  Deno.writeFileSync(path, bytes, { mode });
}

async function store(storage: Storage, target: string): Promise<void> {
  using phone = new Receiver();
  await using centre = await BridgeSite.start(centrePlan(storage));
  const place = temporaryPlace();
  await using gateway = await BridgeSite.start(gatewayPlan(storage, place, {}), place);
  const { broker } = gateway;
  if (isSqlite(storage)) await storeSalvage(gateway);
  await publish(gateway, retained("lamp=on"));
  await storeUndated(gateway);
  if (hasTables(storage)) assert.equal((await importHistory(gateway, "UTC")).code, 0);
  await broker.startAgain();
  if (hasTables(storage)) {
    await broker.line(/retention removed rows.*table=meters removed=2/);
    await broker.line(/retention removed rows.*table=brief removed=1/);
    await until("the mark", async () => (await column(storage, gateway, MARKS)).length > 0);
  }

  // A connection is numbered only if the start has found the Will of an earlier run.
  using _first = await session(gateway.port, "first", false, WILL);
  await broker.stop();
  await gateway.crash(gatewayPlan(storage, place, bridgesTo(centre, phone)));
  using _second = await session(gateway.port, "second", false, { ...WILL, payload: "gone too" });
  await phone.upTo("lamp=on");

  const send = async (topics: string[]) => {
    await publish(gateway, ...topics.map((topic) => `${topic}=1`));
    await healed(gateway);
  };
  await send(READINGS.slice(0, BACKED_UP));
  await keep(storage, centre, target, "centre");
  await centre.broker.startAgain();
  await send(READINGS.slice(BACKED_UP));
  await keep(storage, gateway, target, "gateway");
}

/** Returns a place with the stored files. It stays empty if the data is on a server. */
function unpacked({ kind, server }: Storage, folder: string, name: string): Place {
  const place = temporaryPlace();
  if (server !== undefined) return place;
  const from = `${import.meta.dirname}/../../fixtures/stored/${folder}/${name}-${kind}`;
  for (const file of filesBelow(from).filter((file) => file.endsWith(".gz"))) {
    const bytes = gunzipSync(Deno.readFileSync(`${from}/${file}`));
    write(`${place.directory}/${file.replace(/\.gz$/, "")}`, bytes, 0o600);
  }
  return place;
}

/** Fails unless the brokers go on from each note that a release has left in `folder`. */
export async function findFleet(storage: Storage, folder: string): Promise<void> {
  using phone = new Receiver();
  await using centre = await BridgeSite.start(
    centrePlan(storage),
    unpacked(storage, folder, "centre"),
  );
  assert.deepEqual(await rowsAt(centre, "t"), READINGS.slice(0, BACKED_UP));
  const place = unpacked(storage, folder, "gateway");
  const plan = gatewayPlan(storage, place, bridgesTo(centre, phone));
  await using gateway = await BridgeSite.start(plan, place);

  // The gateway learns from both notes what the centre has lost, and sends only that.
  await until("the refill", async () => (await rowsAt(centre, "t")).length >= READINGS.length);
  assert.equal((await healed(gateway)).sent, READINGS.length - BACKED_UP);
  assert.deepEqual(await rowsAt(centre, "t"), READINGS);
  // The note names a receiver on another port, so this one lacks the value.
  assert.deepEqual(await phone.upTo("lamp=on"), ["lamp=on"]);
  using _first = await session(gateway.port, "first", true);
  using _second = await session(gateway.port, "second", true);
  using old = await Ear.at(gateway, "old/#");
  await old.upTo(['old/a={"n":1}']);
  if (isSqlite(storage)) await findSalvage(gateway);
  if (hasTables(storage)) await findTables(storage, gateway);
  else assert.equal((await gateway.broker.stop()).code, 0);

  const path = hasTables(storage) ? place.database : place.directory;
  const { code, stdout, stderr } = await runToEnd(["--check-storage", storage.server?.url ?? path]);
  assert.equal(code, 0, stdout + stderr);
}

async function findSalvage(gateway: BridgeSite): Promise<void> {
  const status = await gateway.get("/v1/operations/overview/status");
  const report = /channel events: [^"]*offsets (\d+)-(\d+)[^"]*The old file is in ([\w.-]+)/;
  assert.match(status, report);
  const [, first, last, kept] = report.exec(status)!;
  assert.ok(existsSync(`${gateway.broker.directory}/${kept}/broker.db`));
  const saved = EVENTS.toSpliced(Number(first) - 1, Number(last) - Number(first) + 1);
  assert.deepEqual(topicsIn(gateway.broker.database, "records", "events"), saved);
  await publish(gateway, "events/end=new");
  using reader = await Ear.at(gateway, "events/#");
  await reader.upTo(["events/end=new"]);
  assert.deepEqual(reader.heard.map(({ topic }) => topic), [...saved, "events/end"]);
}

async function findTables(storage: Storage, gateway: BridgeSite): Promise<void> {
  // The rollup lacks an undated row that retention has deleted since.
  const series = "series?time=received_at&values=n&every=1d&from=2026-12-01&to=2026-12-02";
  assert.match(await gateway.get(`/v1/operations/ingest/brief/${series}`), /clock was not set/);
  assert.deepEqual(await sums(storage, gateway), [12, 30]);

  // The import's note has its flags and ids, and the buckets are known to count only its rows.
  assert.equal((await gateway.broker.stop()).code, 0);
  const { code, said } = await importHistory(gateway, "Asia/Tokyo");
  assert.equal(code, 1);
  assert.match(said, /has stored 2 of its lines, and read them otherwise, with --time-zone UTC/);
  await gateway.broker.startAgain();
  const where = { hostname: "127.0.0.1", port: gateway.operations };
  const undo = /DELETE ([^\s,]+)/.exec(said)![1];
  const { status, body } = await ask(where, undo, basic("operator", SECRET), "DELETE");
  assert.equal(status, 200, body);
  assert.deepEqual(await sums(storage, gateway), []);
  assert.equal((await gateway.broker.stop()).code, 0);
}

if (import.meta.main) {
  const [target] = Deno.args;
  await using server = await PostgresServer.start();
  for (const kind of KINDS) await store({ kind }, target);
  await store({ kind: "killed", server }, target);
}
