/** What an import promises on every database, seen through the executable and its queries. */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  executable,
  type Place,
  runToEnd,
} from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { patient, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const DAY = 24 * 3_600_000;
const TODAY = Math.floor(Date.now() / DAY) * DAY;

export function daysAgo(days: number): number {
  return TODAY - days * DAY;
}

/** A broker with tables, which is stopped for each import. */
export async function siteWith(routes: string, options: BrokerOptions = {}) {
  const port = freePort();
  const text = (routes: string) => (place: Place) =>
    configurationText(place, {
      ...options,
      broker: `operations: {listen: {tcp: {address: 127.0.0.1:${port}}}}`,
      ingest: `routes:${routes}`,
    });
  const broker = await BrokerProcess.start(text(routes));
  const argumentsOf = (table: string, content: string | Uint8Array, flags: string[]) => {
    const file = `${broker.directory}/history`;
    Deno.writeFileSync(
      file,
      typeof content === "string" ? new TextEncoder().encode(content) : content,
    );
    return ["--import", file, "--table", table, "--config", broker.configurationPath, ...flags];
  };
  const get = (path: string) => fetch(`http://127.0.0.1:${port}/v1/operations/ingest/${path}`);
  return {
    broker,
    argumentsOf,
    get,
    configure: (routes: string) => broker.configure(text(routes)),
    ask: async (path: string) => await (await get(path)).json(),
    async imports(table: string, content: string | Uint8Array, ...flags: string[]) {
      const outcome = await runToEnd(argumentsOf(table, content, flags), patient(120_000));
      assert.equal(outcome.code, 0, outcome.stderr);
      return outcome.stdout + outcome.stderr;
    },
    [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose](),
  };
}

const routesWith = (rollupKeeps: string) => `
  - filter: home/+/climate
    table: climate
    levels: {room: 2}
    columns: {temp: REAL, humidity: REAL}
    retention_period: 30d
    rollups: [{table: daily, every: 1d, by: [room], values: [temp], retention_period: ${rollupKeeps}}]
  - filter: tele/+/SENSOR
    table: plugs
    levels: {device: 2}
    columns:
      ts: {type: TIMESTAMP, from: Time, format: "%d.%m.%Y %H:%M:%S", time_zone: Europe/Berlin}
      power: {type: REAL, from: ENERGY.Power}
      total: {type: REAL, from: 'meters[1].total'}
    unique: [device, ts]
    retention_period: none
  - {filter: bulk/+, table: bulk, columns: {n: INTEGER}, retention_period: none,
     rollups: [{table: bulk_daily, every: 1d, values: [n], retention_period: none}]}`;

function csvOf(...rows: [days: number, temp: number][]): string {
  const line = ([days, temp]: number[]) =>
    `${new Date(daysAgo(days)).toISOString()},home/hall/climate,${temp}\n`;
  return `time,topic,temp\n${rows.map(line).join("")}`;
}

/** @param count counts the rows of a table while the broker is stopped */
export async function importScenario(
  t: Deno.TestContext,
  options: BrokerOptions,
  count: (broker: BrokerProcess, table: string) => Promise<number> | number,
): Promise<void> {
  await using site = await siteWith(routesWith("10d"), options);
  const { broker } = site;
  const history = csvOf([700, 1], [100, 2], [100, 4], [20, 7], [2, 9]);
  const point = (field: string, days: number) =>
    `mqtt_consumer,host=pi,topic=tele/oven/SENSOR ${field} ${daysAgo(days)}000000\n`;

  await t.step("a running broker allows only a dry run", async () => {
    using client = await WireClient.connected(broker.port);
    await client.publish({
      topic: "home/hall/climate",
      payload: '{"temp":21}',
      qos: 1,
      packetId: 1,
    });
    await client.expectPuback(1);
    const { code, stderr } = await runToEnd(site.argumentsOf("climate", history, []));
    assert.equal(code, 1);
    assert.match(stderr, /stop the broker for the import/);
    assert.match(await site.imports("climate", history, "--dry-run"), /Would import 5 rows/);
    await broker.stop();
  });

  await t.step("it says what will be kept", async () => {
    // This row outlives its bucket in the rollup.
    await site.imports("climate", csvOf([20, 5]));
    await broker.startAgain();
    await broker.line(/retention removed rows.*table=daily/);
    await broker.stop();
    site.configure(routesWith("400d"));
    const said = await site.imports("climate", history);
    assert.match(said, /Imported 5 rows into climate/);
    assert.match(said, /climate keeps rows for 30d, .*: 3 of the imported rows are older/);
    assert.match(said, /daily keeps 1d figures of temp for 400d/);
    assert.match(said, /raise retention_period first/);
  });

  await t.step("unique keeps the fields of one reading, and drops a repeated one", async () => {
    const lines = point("ENERGY_Power=60", 3) + point("ENERGY_Power=70", 2) + point("total=5i", 3);
    assert.match(await site.imports("plugs", gzipSync(lines)), /Imported 3 rows/);
    const later = lines + point("total=6i", 2) + point("total=6i", 2);
    assert.match(await site.imports("plugs", later), /Imported 1 row .*\n.*unique columns: 4/);
  });

  const ROWS = 40_000;
  await t.step("after a kill it adds the rest", async () => {
    const lines = Array.from(
      { length: ROWS },
      (_, n) => `m,topic=bulk/a n=${n}i ${daysAgo(1) + n}000000\n`,
    ).join("");
    const args = site.argumentsOf("bulk", lines, []);
    const child = new Deno.Command(executable(), { args, stdout: "null", stderr: "piped" }).spawn();
    let ended: Deno.CommandOutput | undefined;
    const output = child.output().then((outcome) => ended = outcome);
    await until(
      "the first commit",
      async () => {
        if (ended === undefined) return await count(broker, "bulk") > 0;
        const said = new TextDecoder().decode(ended.stderr);
        assert.ok(ended.success, `the import ended with ${ended.signal ?? ended.code}: ${said}`);
        assert.ok(await count(broker, "bulk") > 0, `the import ended without a row: ${said}`);
        return true;
      },
      patient(60_000),
      2,
    );
    try {
      child.kill("SIGKILL");
    } catch (error) {
      // On a busy machine it can end before this test gets its turn.
      if (!(error instanceof TypeError)) throw error;
    }
    await output;
    assert.match(await site.imports("bulk", lines), /an earlier import of this file has stored/);
    assert.equal(await count(broker, "bulk"), ROWS);
  });

  await t.step("expired rows are not imported again, packed or not", async () => {
    await broker.startAgain();
    await broker.line(/retention removed rows.*table=climate removed=3/);
    await broker.stop();
    assert.match(await site.imports("climate", gzipSync(history)), /Imported 0 rows/);
  });

  await t.step("queries have the imported rows beside the live ones", async () => {
    await broker.startAgain();
    const daily = await site.ask("climate/series?by=room&values=temp&every=1d&from=-800d");
    assert.equal(daily.source, "daily");
    assert.deepEqual(
      daily.rows.map((row: Record<string, unknown>) => [row.temp_count, row.temp_avg]),
      [[2, 3], [2, 6], [1, 9], [1, 21]],
    );
    assert.equal(Date.parse(daily.rows[0].time), daysAgo(100));
    assert.equal((await site.ask("climate/last?by=room")).rows[0].temp, 21);
    const plugs = await site.ask("plugs/series?values=power,total&every=1d&from=-5d");
    assert.deepEqual(
      plugs.rows.map((
        row: Record<string, string>,
      ) => [Date.parse(row.time), row.power_avg, row.total_avg]),
      [[daysAgo(3), 60, 5], [daysAgo(2), 70, 6]],
    );
    const [bulk] = (await site.ask("bulk/series?every=1d&from=-3d")).rows;
    assert.deepEqual([bulk.n_count, bulk.n_avg], [ROWS, (ROWS - 1) / 2]);
  });

  await t.step("an answer says that imported rows have expired", async () => {
    const { notes } = await site.ask("climate/series?values=humidity&every=1d&from=-200d");
    assert.match(`${notes}`, /Retention deletes the rows/);
    const from = (days: number) =>
      site.ask(`climate/series?values=temp&every=1d&from=${daysAgo(days) + 1}`);
    assert.match(`${(await from(100)).notes}`, /Retention deletes the rows/);
    assert.equal((await from(110)).notes, undefined);
  });
}
