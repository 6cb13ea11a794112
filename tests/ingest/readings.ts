/** Sends messages with several readings through the manual's routes. Both databases must agree. */
import assert from "node:assert/strict";
import { examples } from "../manual/pages.ts";
import { IngestPlant } from "./plant.ts";
import { INT16, INT32, sparkplug, TEMPLATE } from "./sparkplug.ts";

const T = Date.UTC(2026, 6, 1, 10);

/** Returns the route of a manual's example as an item of `routes`. */
function recipe(page: string, table: string): string {
  const { text } = examples(`rfcs/manual/${page}.md`).find(({ text }) =>
    text.includes(`table: ${table}`)
  )!;
  return text.split("routes:\n")[1].replace(/^ {4}/gm, "").trimEnd() + "\n";
}

const ROUTES = "routes:\n" +
  ["tags", "senml", "air"].map((name) => recipe("payloads", name)).join("") +
  "- {filter: spBv1.0/#, table: sparkplug, payload: sparkplug, levels: {kind: 3, node: 4, device: 5}, " +
  "columns: {timestamp: TIMESTAMP, temperature: {type: REAL, from: metrics.Oven/Temperature}, " +
  "freezer: {type: INTEGER, from: metrics.Freezer.Temp}}}\n" +
  "- {filter: spBv1.0/+/DCMD/#, table: orders, payload: sparkplug, columns: {timestamp: TIMESTAMP, " +
  `wanted: {type: REAL, from: 'metrics["Oven/Temperature"]'}}}\n` +
  "- {filter: batch, table: batch, each: v, columns: {ts: TIMESTAMP, payload: REAL}, unique: [ts]}\n";

export async function assertReadings(url?: string): Promise<void> {
  // The first start stores a birth as the releases did: only as a row of the table.
  const released = ROUTES.replace("payload: sparkplug", "payload: json");
  await using plant = await IngestPlant.start({ ingest: released, url });
  const cells = async (table: string, query: string) =>
    (await plant.ask(`series?${query}`, table)).rows.map(({ time, _topic, ...row }) =>
      [Date.parse(`${time}`) - T, ...Object.values(row)].map(String).join(" ")
    );
  const misfits = async (table: string) =>
    JSON.parse((await plant.request(`ingest/${table}/misfits`)).body).misfits
      .filter(({ lost }: { lost: boolean }) => lost).map(({ kind }: { kind: string }) => kind)
      .sort();
  const tag = (id: string, v: unknown, ms: number) => ({ id, v, q: true, t: T + ms });
  const batch = { ts: T, v: [5, 5, 6] };
  await plant.publish([
    ["kepware/a", { timestamp: T, values: [tag("P", 2, 0), tag("T", 21, 0), tag("T", 21, 0)] }],
    ["kepware/a", { timestamp: T, values: [tag("T", 21, 0), tag("T", "off", 5), tag("T", 23, 9)] }],
    ["kepware/a", { values: Array(10_001).fill(0) }],
    ["kepware/a", "Offline"],
    ["batch", batch],
    ["batch", batch],
    ["senml/a", [
      { bn: "m/", bt: T / 1000, bu: "V", n: "u", v: 230.5 },
      { n: "i", u: "A", t: 1, v: 2 },
    ]],
    [
      "telegraf/a",
      `air,room=a\\ b temp=21.5 ${T}000000\nnonsense\nair,room=c temp=7i ${T / 1000 + 1}`,
    ],
    ["spBv1.0/g/NBIRTH/old", {
      details: [{ name: "Oven/Temperature", alias: "4", datatype: INT32 }],
    }],
  ]);
  await plant.publish([["batch", batch]]);
  assert.deepEqual(await cells("tags", "by=id&values=v"), [
    "0 P 2",
    "0 T 21",
    "5 T null",
    "9 T 23",
  ]);
  assert.deepEqual(await misfits("tags"), ["not_a_number", "too_many_rows", "undecoded"]);
  const { rows } = JSON.parse((await plant.request("ingest/tags?limit=2")).body);
  assert.deepEqual([rows[0].doc, rows[1].doc.values.length], [{ payload: "Offline" }, 10_001]);
  assert.deepEqual(await cells("batch", "values=payload"), ["0 5", "0 5", "0 6"]);
  assert.deepEqual(await cells("senml", "values=n,u,v"), ["0 m/u V 230.5", "1000 m/i A 2"]);
  assert.deepEqual(await cells("air", "values=tags.room,fields.temp"), ["0 a b 21.5", "1000 c 7"]);
  assert.deepEqual(await misfits("air"), ["invalid_line"]);

  plant.configure({ ingest: ROUTES, url });
  await plant.broker.stop();
  await plant.broker.startAgain();
  const oven = { name: "Oven/Temperature", alias: 1, type: INT32, int: 20 };
  const template = { members: [{ name: "Temp", type: INT16, int: -18 }] };
  const birth = sparkplug(T, oven, { name: "Freezer", alias: 2, type: TEMPLATE, template });
  await plant.publish([["spBv1.0/g/DBIRTH/n/d", birth], ["spBv1.0/g/DBIRTH/n/gone", birth]]);
  await plant.request("data?topic=spBv1.0/g/%2B/n/gone", "DELETE");
  await plant.request("ingest/sparkplug?topic=%23", "DELETE");
  await plant.broker.kill();
  await plant.broker.startAgain();
  await plant.publish([
    ["spBv1.0/g/NDATA/old", sparkplug(T, { alias: 4, int: -1 })],
    ["spBv1.0/g/DDATA/n/gone", sparkplug(T + 1, { alias: 1, int: 1 })],
    [
      "spBv1.0/g/DDATA/n/d",
      sparkplug(
        T + 9,
        { alias: 1, at: T + 5, int: 99 },
        { alias: 1, at: T + 2, int: 23 },
        { alias: 2, template: { members: [{ name: "Temp", int: -19 }] } },
      ),
    ],
    ["spBv1.0/g/DDATA/n/d", sparkplug(T + 20, { alias: 1, at: T + 3, historical: 1, int: -3 })],
    ["spBv1.0/g/DCMD/n/d", sparkplug(T + 30, { alias: 1, int: 500 })],
  ]);
  assert.deepEqual(await cells("sparkplug", "by=node&values=temperature,freezer"), [
    "1 n null null",
    "2 n 23 null",
    "3 n -3 null",
    "5 n 99 null",
    "9 n null -19",
    "30 n null null",
    "0 old -1 null",
  ]);
  assert.deepEqual(await cells("orders", "values=wanted"), ["30 500"]);
  const last = await plant.ask("last?by=node,device&values=temperature,freezer", "sparkplug");
  assert.deepEqual(last.rows.map((row) => Object.values(row).slice(1)), [
    ["n", "d", 99, -19],
    ["old", null, -1, null],
  ]);
  assert.deepEqual(await misfits("sparkplug"), ["unknown_alias"]);
}
