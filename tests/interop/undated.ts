/** Brokers that boot with an unset clock. Time passes between their runs, so no test waits for it. */
import assert from "node:assert/strict";
import { replaceFile } from "../../src/platform/files.ts";
import { FAKETIME } from "../alerts/site.ts";
import { BridgeSite, publish, rule, to } from "../bridge/sites.ts";
import { IngestPlant, readings } from "../ingest/plant.ts";
import type { Sql } from "../ingest/wrong_clocks.ts";
import { type BrokerOptions, type BrokerProcess, executable } from "../support/broker_process.ts";
import { left, published, subscribed, taken } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const IN_1970 = 60_000;
const IN_2000 = Date.UTC(2000, 0);
const day = (n: number) => Date.UTC(2030, 0, 1 + n);

function setClock({ directory }: BrokerProcess, ms: number): void {
  const seconds = Math.round((ms - Date.now()) / 1_000);
  replaceFile(
    `${directory}/clock`,
    new TextEncoder().encode(`${seconds < 0 ? "" : "+"}${seconds}\n`),
  );
}

async function boot(
  broker: BrokerProcess,
  ms: number,
  end: "stop" | "kill" = "stop",
): Promise<void> {
  await broker[end]();
  setClock(broker, ms);
  broker.command = [
    "env",
    `LD_PRELOAD=${FAKETIME}`,
    `FAKETIME_TIMESTAMP_FILE=${broker.directory}/clock`,
    "FAKETIME_CACHE_DURATION=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
    "FAKETIME_FORCE_MONOTONIC_FIX=0",
    executable(),
  ];
  await broker.startAgain();
}

async function becomes(what: string, read: () => Promise<string> | string, wanted: string) {
  let last: string | undefined;
  await until(what, async () => (last = await read()) === wanted, undefined, 100).catch((cause) => {
    throw new Error(`${what} has "${last}", not "${wanted}"`, { cause });
  });
}

export async function assertUndatedRetention(storage: BrokerOptions, sql: Sql): Promise<void> {
  const hasTables = storage.provider !== "memory";
  const period = "retention_period: 10d";
  await using plant = await IngestPlant.start(storage);
  const { broker } = plant;
  plant.configure({
    ...storage,
    snapshotDir: broker.directory,
    channels: `plant: {type: append, ${period}}\nstate: {type: latest, ${period}}\n` +
      `jobs: {type: queue, job_expires_after: 1d, dlq_${period}}`,
    ...hasTables && {
      ingest: readings(
        `${period}, rollups: [{table: hourly, time: _received_at, by: [device], values: [value], ${period}}]`,
      ),
    },
  });
  const rows = async (table: string) =>
    (await sql(plant, `SELECT device FROM ${table} ORDER BY 1`)).join("");
  const write = async (name: string) => {
    await plant.publish([[`plant/x/${name}`, { value: 1 }], [`state/x/${name}`, "1"]]);
    if (hasTables) await until("the rollup", async () => (await rows("hourly")).includes(name));
  };
  const names = async (prefix: string) => {
    let found = "";
    for (const name of "abcdefjk") {
      const route = prefix === "state" ? "last" : "records";
      const path = `messages/${route}?topic=${prefix}/x/${name}`;
      const { status, body } = await plant.request(path, "GET", "viewer");
      assert.equal(status, 200, body);
      if (body.includes('"payload"')) found += name;
    }
    return found;
  };
  const has = async (kept: string) => {
    for (const channel of ["plant", "state"]) await becomes(channel, () => names(channel), kept);
    if (hasTables) await becomes("the table", () => rows("readings"), kept);
  };
  // Tables are swept in the background.
  const marked = (table: string, below: number) =>
    hasTables && until(`a mark of ${table}`, async () => {
      const [note] = await sql(
        plant,
        `SELECT payload FROM latest_values WHERE topic = 'table/${table}'`,
      );
      return note && new TextDecoder().decode(note[0] as Uint8Array).includes(`[${below},"18`);
    });
  const durable = () =>
    WireClient.connected(broker.port, {
      clientId: "away",
      cleanStart: false,
      properties: { sessionExpiry: 3_600 },
    });

  await boot(broker, day(0));
  await write("a");
  await boot(broker, IN_1970);
  await write("b");
  await boot(broker, IN_2000);
  await write("c");
  using away = await durable();
  await subscribed(away, "live");
  await left(away);
  using sender = await WireClient.connected(broker.port);
  await published(sender, "live", "stale", { properties: { messageExpiry: 600 } });
  await published(sender, "live", "queued");
  await published(sender, "jobs/x/j", "1");

  await boot(broker, day(5));
  await marked("readings", 4);
  await marked("hourly", 1);
  await has("abc");
  using back = await durable();
  await taken(back, "live", "queued");
  assert.equal(await names("jobs/__dlq"), "j");

  // A further boot in 1970 does not renew the retention of the earlier ones.
  await boot(broker, IN_1970);
  await write("d");
  await plant.publish([["jobs/x/k", "1"]]);
  await boot(broker, IN_1970 + 2 * 86_400_000);
  await boot(broker, day(12));
  await marked("readings", 5);
  await has("bcd");
  if (hasTables) assert.match(await rows("hourly"), /bcd/);
  await write("e");
  await boot(broker, day(16));
  await has("de");
  assert.equal(await names("jobs/__dlq"), "k");

  // This clock is set while the broker runs, long before a regular sweep.
  await boot(broker, IN_1970);
  await write("f");
  setClock(broker, day(27));
  await has("f");
  await becomes("the dead letters", () => names("jobs/__dlq"), "");
  if (hasTables) await becomes("the rollup", () => rows("hourly"), "f");
}

export async function assertUndatedAtCentre(): Promise<void> {
  await using centre = await IngestPlant.start({
    ingest: readings(
      "retention_period: 10d, received_at: origin, rollups: " +
        "[{table: hourly, time: _received_at, by: [device], values: [value], retention_period: 90d}]",
    ),
  });
  const isNoted = async (from: string) => {
    const query = `series?time=received_at&values=value&every=1h&from=${from}`;
    return (await centre.request(`ingest/readings/${query}`)).body.includes("clock was not set");
  };
  const rows = () => centre.sql("SELECT device FROM readings").map(({ device }) => device).join("");
  await centre.broker.stop();
  await using gateway = await BridgeSite.start({
    bridges: { up: to(centre.broker, [rule("out", "plant/#")]) },
  });
  await boot(gateway.broker, IN_1970);
  await publish(gateway, 'plant/x/a={"value":1}');
  await boot(gateway.broker, day(0), "kill");
  const marks = "SELECT 1 FROM latest_values WHERE channel = '$saguin/undated'";
  using database = openDatabase(gateway.broker.database, { readOnly: true });
  await until("a sweep of the buffer", () => database.prepare(marks).get());
  await boot(centre.broker, day(0), "kill");
  await gateway.bridge(({ sent }) => sent === 1);
  assert.ok(await isNoted("-5d"));
  centre.sql(
    "INSERT INTO readings (_topic, _received_at, _message_id, doc) " +
      `VALUES ('plant/x/i', ${Date.UTC(2005, 0)}, 'import', '{}')`,
  );
  await boot(centre.broker, day(1), "kill");
  await until("a sweep of the table", () => centre.sql(marks).length > 0);
  await becomes("the table", rows, "a");
  assert.ok(await isNoted("-5d"));
  // A gap of over seven days would make the deletion wait.
  for (const n of [6, 12]) await boot(centre.broker, day(n), "kill");
  await becomes("the table", rows, "");
  assert.deepEqual([await isNoted("-30d"), await isNoted("-5d")], [true, false]);
}
