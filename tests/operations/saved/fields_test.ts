/** Which fields of a topic can be saved: those of earlier messages and rows, and the items of lists. */
import assert from "node:assert/strict";
import { columnsIn } from "../../../src/operations/topics/grown_table.ts";
import { InProcessServer } from "../../support/server.ts";
import { PageRequests } from "./page_requests.ts";

async function start(ingest?: string) {
  const server = await InProcessServer.start({ editsFile: "edits.yaml", ingest });
  return Object.assign(server, { page: new PageRequests(server.operationsPort) });
}

const pathsOf = (route) => columnsIn(route).map(({ from }) => from);
const list = (length: number) => Array.from({ length }, (_, i) => i + 0.5);

Deno.test("a field that only an earlier row has can be saved, with its history", async () => {
  await using server = await start(
    "routes: [{filter: own/+, table: own, columns: {hum: REAL}}]",
  );
  const zigbee = (values) => ({ ZbReceived: { "0x4A10": { Name: "Pantry", ...values } } });
  const shelly = (params) => ({ src: "pro3em", params: { ts: server.now / 1000, ...params } });
  for (
    const [topic, usual, rare, field] of [
      [
        "tele/zb/SENSOR",
        zigbee({ Humidity: 58 }),
        zigbee({ Temperature: 9 }),
        "ZbReceived.0x4A10.Temperature",
      ],
      [
        "pro3em/events/rpc",
        shelly({ "em:0": { a_act_power: 5 } }),
        shelly({ "emdata:0": { total_act: 9 } }),
        "params.emdata:0.total_act",
      ],
      ["lines/pi", "mem,host=pi used=5i", "disk,host=pi free=9i", "fields.free"],
      ["plc/a", { values: [{ id: "a", v: 5 }] }, { values: [{ id: "a", v: 5, raw: 9 }] }, "raw"],
    ]
  ) {
    await server.publish([topic, usual]);
    const { table } = await server.page.save(topic);
    await server.page.get("messages/last", { topic: "another" });
    await server.publish([topic, rare], ...Array(120).fill([topic, usual]));
    const { added } = await server.page.suggest(topic, { filter: topic, field });
    assert.equal(added.length, 1, field);
    assert.equal((await server.page.saveField(topic, field)).table, table);
    const column = added[0].replace(".", "_");
    assert.deepEqual(server.sql(`SELECT ${column} FROM ${table} WHERE ${column} > 0`), [9]);
  }
  // The configuration's table cannot grow, so the field gets a further one.
  await server.publish(["own/a", { temp: 9 }], ["own/a", { hum: 5 }]);
  assert.ok(pathsOf(await server.page.saveField("own/a", "temp")).includes("temp"));
});

Deno.test("the last message comes with those before it that have further fields", async () => {
  await using server = await start();
  const last = () => server.page.get("messages/last", { topic: "a" });
  await server.publish(["a", { hum: 1 }]);
  assert.deepEqual((await last()).earlier, []);
  await server.publish(["a", { temp: 2 }], ["a", { temp: 3, door: "open" }], ["a", { hum: 4 }]);
  const [{ messages, numbers, states }, ...rest] = (await last()).earlier;
  assert.deepEqual([messages, numbers, states, rest], [3, [["temp", 3]], [["door", "open"]], []]);
});

Deno.test("a list's first 32 plain values can be saved, and crowd out no named field", async () => {
  await using server = await start();
  await server.publish(["wallbox/nrg", list(32)]);
  assert.deepEqual(
    pathsOf(await server.page.save("wallbox/nrg")),
    list(32).map((_, i) => `payload[${i}]`),
  );

  const lists = Object.fromEntries([..."abcdefghij"].map((name) => [name, list(40)]));
  await server.publish(["meter/a", { ...lists, total: 7, serial: "x1" }]);
  const { numbers } = await server.page.get("messages/last", { topic: "meter/a" });
  assert.equal(new Map(numbers).get("total"), 7);
  const first = pathsOf(await server.page.save("meter/a"));
  assert.deepEqual(
    [first.length, first.filter((it) => !it.includes("["))],
    [32, [
      "serial",
      "total",
    ]],
  );

  await server.publish(["meter/a", { ...lists, power: 1, volts: 2 }]);
  const grown = pathsOf(await server.page.saveField("meter/a", "j[31]"));
  assert.deepEqual(grown.slice(32).sort(), ["j[31]", "power", "volts"]);
});

Deno.test("a long list crowds out no short one, and a buffer's later items need a choice", async () => {
  await using server = await start();
  const itemsOf = (route, name) => pathsOf(route).filter((it) => it.startsWith(`${name}[`)).length;
  await server.publish(["bms/a", { cells: list(16), bal: list(16), temps: list(4), soc: 80 }]);
  const bms = await server.page.save("bms/a");
  assert.deepEqual(["cells", "bal", "temps"].map((name) => itemsOf(bms, name)), [16, 11, 4]);

  await server.publish(["motor/a", { fft: list(64), acc: list(3) }]);
  const motor = await server.page.save("motor/a");
  assert.deepEqual([itemsOf(motor, "fft"), itemsOf(motor, "acc")], [8, 3]);
  for (const field of ["fft[11]", "fft[35]"]) await server.page.saveField("motor/a", field);
  await server.publish(["motor/a", { fft: list(64) }]);
  assert.deepEqual(server.sql(`SELECT max(fft_11 + fft_35) FROM ${motor.table}`), [47]);
  assert.equal(itemsOf(await server.page.saveField("motor/a", "fft[63]"), "fft"), 11);
});
