/**
 * The longest wait of a publisher while Save adds a device's eight fields to a large table, and until
 * its rollup has their figures. The rollup has 400 days of 50 devices. It fails above one second.
 *
 *     deno run -A bench/added_column.ts [--rows 1000000] [--only sqlite,postgresql] [--smoke]
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { PostgresServer } from "../tests/interop/postgresql/support/server.ts";
import { SavingSite } from "../tests/operations/saved/site.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { longestWait, SENSOR } from "./support/longest_wait.ts";

const { values } = parseArgs({
  options: {
    rows: { type: "string", default: "1000000" },
    only: { type: "string", default: "sqlite,postgresql" },
    smoke: { type: "boolean", default: false },
  },
});
const rows = values.smoke ? 2_000 : Number(values.rows);

const HOUR_MS = 3_600_000;
const DEVICES = 50;
const PLUG = { power: 60, voltage: 230, current: 0.3, energy: 5, a: 1, b: 2, c: 3, d: 4 };

/** Writes the history as another program would. Every tenth device is a plug. */
async function fill(site: SavingSite, isPostgresql: boolean): Promise<void> {
  const numbers = (count: number) =>
    `WITH RECURSIVE n(i) AS (SELECT CAST(0 AS bigint) UNION ALL SELECT i + 1 FROM n WHERE i + 1 < ${count})`;
  const now = Date.now();
  const device = `'d' || (i % ${DEVICES})`;
  const doc = `CASE WHEN i % 10 = 0 THEN '${JSON.stringify(PLUG)}' ELSE '${
    JSON.stringify(SENSOR)
  }' END`;
  await site.sql(
    `INSERT INTO home (_topic, _received_at, doc${isPostgresql ? ", device" : ""}) ${numbers(rows)}
    SELECT 'home/' || ${device}, ${now - 2_000 * rows} + 2000 * i, ${
      isPostgresql ? `(${doc})::json, ${device}` : doc
    } FROM n`,
  );
  await site.sql(
    `INSERT INTO home_hourly (_bucket, device, temperature_count, temperature_sum) ${
      numbers(Math.floor(0.479 * rows))
    }
    SELECT ${now - now % HOUR_MS} - i / ${DEVICES} * ${HOUR_MS}, ${device}, 1, 21.5 FROM n`,
  );
  await site.sql(`UPDATE saguin_rollups SET up_to = ${rows}`);
}

for (const provider of values.only.split(",")) {
  await using server = provider === "postgresql" ? await PostgresServer.start() : undefined;
  await using site = await SavingSite.start({ server });
  await site.publish("home/d1", SENSOR);
  await site.save("home/d1");
  await site.restart(() => fill(site, server !== undefined));
  await site.publish("home/d0", PLUG);
  using client = await WireClient.connected(site.broker.port, { clientId: "sensor" });
  const before = await longestWait(client, sleep(values.smoke ? 100 : 3_000));
  const began = performance.now();
  const isFilled = async () =>
    !`${await site.sql("SELECT definition FROM saguin_rollups")}`.includes("unfilled");
  const saved = site.saveField("home/d0", "power").then(() =>
    until("the figures", isFilled, 600_000, 500)
  );
  const longest = await longestWait(client, saved);
  const seconds = Math.round((performance.now() - began) / 1_000);
  console.log(
    `${provider}: longest wait ${longest} ms (${before} ms before), filled in ${seconds} s`,
  );
  assert.equal((await site.plotted("home", "home/+", "power"))[0], Math.ceil(rows / 10) + 1);
  assert.ok(values.smoke || longest < 1_000);
}
