/** Sends and imports implausible values in every format. Both databases must agree. */
import assert from "node:assert/strict";
import { AlertSite } from "../alerts/site.ts";
import { runToEnd } from "../support/broker_process.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { sparkplug } from "./sparkplug.ts";

const T = Date.now() - 3_600_000;
const RANGE = [-60, 60];

const routeOf = (table: string, from: string, keys = {}) => (
  { filter: `${table}/#`, table, columns: { temp: { type: "REAL", from } }, ...keys }
);

/** For each table its route, and what its device sends for a temperature. */
const FORMATS: [route: ReturnType<typeof routeOf>, send: (temp: number) => unknown][] = [
  [routeOf("quoted", "air.temp"), (temp) => ({ air: { temp: `${temp}` } })],
  [routeOf("bare", "payload"), (temp) => `${temp}`],
  [routeOf("texts", "payload", { payload: "text" }), (temp) => `${temp}\n`],
  [routeOf("list", "payload[1]"), (temp) => [200, temp]],
  [routeOf("repaired", "payload[1]"), (temp) => `[nan, ${temp}]`],
  [routeOf("tested", "v", { valid_if: { q: true } }), (v) => ({ v, q: true })],
  [routeOf("split", "v", { each: "tags" }), (v) => ({ tags: [{ id: "a", v }] })],
  [routeOf("senml", "v", { payload: "senml" }), (v) => [{ n: "a", v }]],
  [routeOf("lines", "fields.t", { payload: "influx" }), (temp) => `air t=${temp}`],
  [routeOf("cbor", "payload", { payload: "cbor" }), (temp) => Uint8Array.of(0x38, -1 - temp)],
];

const ROUTES = [...FORMATS.map(([route]) => route), {
  filter: "cold/+",
  table: "cold",
  columns: { t: "TIMESTAMP", id: "INTEGER", temp: "REAL", hum: "REAL" },
  unique: ["id", "t"],
  rollups: [{ table: "hourly", by: ["id"], values: ["temp", "hum"] }],
}, {
  ...routeOf("plc", "metrics.Temp", { payload: "sparkplug" }),
  filter: "spBv1.0/#",
}];

const VALUES = [
  ...FORMATS.map(([{ filter, columns }]) => ({ topic: filter, field: columns.temp.from })),
  ...["t", "id", "temp"].map((field) => ({ topic: "cold/+", field })),
  { topic: "spBv1.0/g/NDATA/n", field: "metrics.Temp" },
].map((entry) => ({ ...entry, plausible: RANGE }));

export async function assertPlausible(url?: string): Promise<void> {
  const tables = ROUTES.map(({ table }) => table);
  const rules = tables.map((table) => [table, { table, value: "temp", above: -12 }]);
  await using site = await AlertSite.start(
    { rules: Object.fromEntries(rules) },
    { url, edit: ({ ingest }) => ingest.routes.push(...ROUTES) },
  );
  const imports = async (...lines: [second: number, temp: number][]) => {
    const file = `${site.broker.directory}/old.csv`;
    const text = lines.map(([second, temp]) => `${T + 1000 * second},cold/old,700,${temp}\n`);
    Deno.writeTextFileSync(file, `time,topic,id,temp\n${text.join("")}`);
    const config = site.broker.configurationPath;
    const run = await runToEnd(["--import", file, "--table", "cold", "--config", config]);
    assert.equal(run.code, 0, run.stderr);
    return run.stdout;
  };
  const temps = async (table: string, query = "") =>
    (await site.get(`ingest/${table}/series?values=temp&${query}`)).rows.map(({ temp }) => temp)
      .filter((temp) => temp !== null);

  await site.broker.stop();
  await imports([0, -127]);
  await site.broker.startAgain();
  site.document.values = VALUES;
  await site.reload();

  using subscriber = await WireClient.connected(site.port, { clientId: "subscriber" });
  await subscriber.subscribe({ subscriptions: [{ filter: "cold/a" }] });
  await subscriber.expect("suback");
  const failed = `{"t": ${T + 1}, "id": 800, "temp": -127, "hum": 70}`;
  await site.publish(
    ["spBv1.0/g/NBIRTH/n", sparkplug(T, { name: "Temp", int: 127 })],
    ["spBv1.0/g/NDATA/n", sparkplug(T + 1, { name: "Temp", int: 4 })],
    ["spBv1.0/g/NDATA/n", sparkplug(T + 2, { name: "Temp", int: 127 })],
    ["cold/a", { t: T, id: 800, temp: -4, hum: 50 }],
    ["cold/a", failed],
    ["cold/a", failed],
    ...FORMATS.flatMap(([{ table }, send]) =>
      [-4, -127].map((temp) => [`${table}/a`, send(temp)] as const)
    ),
  );
  await subscriber.expectPublish();
  assert.equal(new TextDecoder().decode((await subscriber.expectPublish()).payload), failed);
  await site.expect(
    "plc/spBv1.0/g/NDATA/n firing 4",
    ...tables.slice(0, -1).map((table) => `${table}/${table}/a firing -4`),
  );
  for (const table of tables) {
    const expected = { plc: [4], cold: [-127, -4] }[table] ?? [-4];
    assert.deepEqual((await temps(table)).sort(), expected, table);
    assert.deepEqual((await site.get(`ingest/${table}/misfits`)).misfits, [], table);
  }
  for (const table of tables.slice(0, -1)) {
    const { rows, row_marks } = await site.get(`ingest/${table}/devices?topic=${table}/a`);
    assert.deepEqual([rows[0].temp, row_marks[0].invalid], [-4, { temp: -127 }], table);
  }
  await site.publish(["tested/b", { v: -20, q: true }], ["tested/b", { v: -30, q: false }]);
  assert.equal(
    (await site.get("ingest/tested/devices?topic=tested/b")).row_marks[0].invalid,
    undefined,
  );
  const { rows } = await site.get("ingest/cold?topic=cold/a");
  assert.deepEqual(rows.length, 2);
  assert.deepEqual(rows[0].doc, { t: T + 1, id: 800, hum: 70, _invalid: { temp: -127 } });
  const figures = () => site.get("ingest/cold/series?every=1y&by=id&id=800&figures=min,max");
  await until("the rollup", async () => (await figures()).source === "hourly");
  const [{ temp_min, hum_max }] = (await figures()).rows;
  assert.deepEqual([temp_min, hum_max], [-4, 70]);

  await site.broker.stop();
  assert.match(await imports([0, -127]), /Imported 0 rows.*an earlier import/s);
  assert.match(await imports([1, 5], [2, 85]), /Imported 2 rows.*implausible value.*line 3/s);
  assert.match(await imports([1, 5], [2, 85]), /Imported 0 rows.*an earlier import/s);
  assert.match(await imports([2, 85], [3, 6]), /Imported 1 row.*repeat a stored reading/s);
  assert.match(await imports([2, 7]), /Imported 1 row/);
  await site.broker.startAgain();
  assert.deepEqual(await temps("cold", "topic=cold/old"), [-127, 5, 7, 6]);
  const { alerts } = await site.get("alerts");
  assert.equal(alerts.filter(({ state }) => state === "firing").length, tables.length);
}
