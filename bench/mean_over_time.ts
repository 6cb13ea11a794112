/**
 * What the mean over time costs, beside release 0.8.0, which lacks it. Both run from their commits. A run
 * fails if a ratio is above its bound.
 *
 *     deno run -A bench/mean_over_time.ts [--only sqlite,postgresql] [--smoke]
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { releasedCommand } from "../tests/support/releases.ts";
import { IngestPlant } from "../tests/ingest/plant.ts";
import { PostgresServer } from "../tests/interop/postgresql/support/server.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { alternating, costOf, median, whole } from "./support/measure.ts";

const { values: { only, smoke } } = parseArgs({
  options: {
    only: { type: "string", default: "sqlite,postgresql" },
    smoke: { type: "boolean", default: false },
  },
});
const [TABLES, DEVICES, HOUR] = [20, 8, 3_600_000];
const [HOURS, ROUNDS, SECONDS] = smoke ? [48, 1, 1] : [8_760, 9, 6];
const VALUES = ["temperature", "humidity", "power", "battery"];

/** The figures are those that each version's page asks for. */
const VERSIONS = [
  { commit: "fd7531d2", figures: "count,sum,min,max,last,avg" },
  { commit: "HEAD", figures: "count,sum,min,max,last,held,first_at,last_at" },
];

/** A daily rollup has only the humidity, so that a year of power is read from the hours. */
const routes = Array.from({ length: TABLES }, (_, i) => ({
  filter: `t${i}/+`,
  table: `t${i}`,
  columns: Object.fromEntries(VALUES.map((name) => [name, "REAL"])),
  rollups: [
    { table: `t${i}_hourly`, every: "1h", by: ["_topic"], values: VALUES },
    { table: `t${i}_daily`, every: "1d", by: ["_topic"], values: ["humidity"] },
  ],
}));

/** Starts a site whose first table has a year of three readings an hour from each device. */
async function siteOf({ commit, figures }, isPostgresql: boolean, stack: AsyncDisposableStack) {
  const server = isPostgresql ? stack.use(await PostgresServer.start()) : undefined;
  const config = { url: server?.url, ingest: `routes: ${JSON.stringify(routes)}` };
  const plant = stack.use(
    await IngestPlant.start(config, undefined, () => releasedCommand(commit)),
  );
  const first = async (sql: string) =>
    Object.values((await server?.sql("saguin", sql) ?? plant.sql(sql))[0] ?? {})[0];
  const rows = 3 * HOURS * DEVICES;
  const cells = ["15 + i % 997 / 100.0", "40 + i % 211 / 10.0", "i * 7 % 2003", "100 - i / 9000"];
  const doc = `${server ? "json_build_object" : "json_object"}(${
    cells.map((cell, i) => `'${VALUES[i]}', ${cell}`)
  })`;
  await plant.broker.stop();
  await first(`INSERT INTO t0 (_topic, _received_at, doc${server ? `, ${VALUES}` : ""})
    WITH RECURSIVE n(i) AS (SELECT CAST(0 AS bigint) UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ${rows})
    SELECT 't0/d' || (i % ${DEVICES}), ${Date.now() - HOURS * HOUR} + i * ${HOUR / 3 / DEVICES},
      ${doc}${server ? `, ${cells}` : ""} FROM n`);
  await plant.broker.startAgain();
  const counted = () =>
    first("SELECT min(up_to) FROM saguin_rollups WHERE name IN ('t0_hourly', 't0_daily')");
  await until("the rollup", async () => await counted() === rows, 600_000, 500);
  await server?.sql("saguin", "ANALYZE");
  const bytes = await first(
    server ? "SELECT pg_total_relation_size('t0_hourly')" : `SELECT sum(pgsize) FROM dbstat
      WHERE name IN (SELECT name FROM sqlite_schema WHERE tbl_name = 't0_hourly')`,
  );
  return { plant, figures, bytes: Number(bytes) };
}

/** Each device of each table reports once a second. Returns the broker's microseconds a message. */
async function storing({ plant: { broker } }): Promise<number> {
  using client = await WireClient.connected(broker.port);
  const { micros } = await costOf(broker.pid, SECONDS * TABLES * DEVICES, async () => {
    for (let i = 0; i < SECONDS * DEVICES; i++) {
      const payload = JSON.stringify({ temperature: i / 7, humidity: i / 3, power: i, battery: 9 });
      const turn = sleep(1_000 / DEVICES);
      for (let table = 0; table < TABLES; table++) {
        const topic = `t${table}/d${i % DEVICES}`;
        await client.publish({ topic, payload, qos: 1, packetId: table + 1 });
      }
      for (let table = 0; table < TABLES; table++) await client.expect("puback");
      await turn;
    }
  });
  return micros;
}

/** Returns the milliseconds until the answer is parsed. */
const plotting = (range: string, source: string) => async ({ plant, figures }) => {
  const began = performance.now();
  const answer = await plant.ask(`series?${range}&by=_topic&figures=${figures}`, "t0");
  assert.equal(answer.source, source);
  return performance.now() - began;
};

console.log("| Storage | Figure | 0.8.0 | Now | Ratio | Bound |\n|---|---|--:|--:|--:|--:|");
for (const provider of only.split(",")) {
  await using stack = new AsyncDisposableStack();
  const sites = [];
  for (const version of VERSIONS) sites.push(await siteOf(version, provider !== "sqlite", stack));
  const medians = async (rounds: number, run) =>
    (await alternating<unknown, number>(rounds, sites, run)).map(median);
  const plots = (query: string, source: string) => medians(5 * ROUNDS, plotting(query, source));
  const year = "from=-365d&every=1d&values=";
  const month = "from=-30d&every=6h&values=power&battery.gte=0";
  const lines = [
    ["A year's hourly rollup, kB", sites.map(({ bytes }) => bytes / 1_000), 1.15],
    ["A year's plot from hours, ms", await plots(`${year}power`, "t0_hourly"), 1.2],
    ["A year's plot from days, ms", await plots(`${year}humidity`, "t0_daily"), 1.2],
    ["A month's plot from rows, ms", await plots(month, "t0")],
    ["Processor time a message, µs", await medians(ROUNDS, storing), 1.1],
  ] as const;
  for (const [name, [before, now], bound] of lines) {
    const cells = [provider, name, whole(before), whole(now), (now / before).toFixed(2), bound];
    console.log(`| ${cells.join(" | ")} |`);
    if (!smoke && now / before > bound!) Deno.exitCode = 1;
  }
}
