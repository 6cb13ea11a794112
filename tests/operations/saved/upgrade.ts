/** Continues a site whose tables the page of 0.6.0 has saved, with the requests of that page. */
import assert from "node:assert/strict";
import { releasedCommand } from "../../support/releases.ts";
import { until } from "../../support/wait.ts";
import { SavingSite } from "./site.ts";

const [HALL, PLUG, PROBE] = ["hall", "plug", "probe"].map((name) => `zigbee2mqtt/${name}`);
const [WASHER, LINE] = ["tele/washer/SENSOR", "kepware/line"];

export async function continueReleasedSite(server?) {
  await using site = await SavingSite.start({ server, command: releasedCommand("1c7a1f63") });
  const report = async () => {
    await site.publish(HALL, { temperature: 20 });
    await site.publish(WASHER, { ENERGY: { Power: 7, "L1's A": [2] } });
    await site.publish(LINE, { values: [{ id: "T", v: 3, q: true, t: Date.now() }] });
  };
  await report();
  const [first, washer, line] = [
    await site.save(HALL),
    await site.save(WASHER),
    await site.save(LINE),
  ];
  await site.publish(PLUG, { power: 5 });
  const further = await site.save(PLUG, { filter: PLUG });
  await site.change("add-rule", {
    name: "on",
    rule: { table: further.table, value: "power", above: 6 },
  });
  await site.publish(PLUG, { power: 6 });
  await report();
  await site.remove(washer);
  await site.remove(line);
  const [saved, text] = [await site.get("edits"), Deno.readTextFileSync(site.file)];

  await site.restart(() => site.broker.command = undefined);
  assert.deepEqual(await site.get("edits"), { ...saved, removed_at_restart: [] });
  assert.equal(Deno.readTextFileSync(site.file), text);
  await site.publish(PLUG, { power: 7 });
  assert.deepEqual(await site.plotted("zigbee2mqtt_plug", PLUG, "power"), [2, 13]);
  await until("the alert", async () => (await site.get("alerts")).alerts.length === 1);

  await site.publish(PROBE, { lux: 9 });
  assert.equal((await site.save(PROBE, { filter: PROBE })).table, first.table);
  for (const route of [first, further]) await site.change("add-route", { route });
  assert.deepEqual((await site.get("edits")).tables, saved.tables);
  await until(
    "the average",
    async () => `${await site.sql("SELECT max(lux_avg) FROM zigbee2mqtt_hourly")}` === "9",
  );

  // 0.6.0 has noted nothing about its removed tables.
  await report();
  for (const [topic, { rollups: _, ...before }] of [[WASHER, washer], [LINE, line]]) {
    const { rollups: _, ...back } = await site.save(topic);
    assert.deepEqual(back, before);
  }
  assert.deepEqual(await site.plotted("tasmota", WASHER, "ENERGY_Power"), [1, 7]);
  assert.deepEqual(await site.plotted("kepware", LINE, "v"), [1, 3]);

  await site.remove(washer);
  await site.restart();
  await site.sql("CREATE TABLE archive AS SELECT * FROM tasmota");
  await site.sql("CREATE VIEW mine AS SELECT _bucket FROM tasmota_hourly");
  const drop = (table) => site.change("delete-table", { table, delete_rows: true });
  await assert.rejects(drop("archive"), /404/);
  await assert.rejects(drop("tasmota"), /409.*view mine/);
  await site.sql("DROP VIEW mine");
  await drop("tasmota");
  await report();
  assert.equal((await site.save(WASHER)).table, "tasmota");
  assert.deepEqual(await site.plotted("tasmota", WASHER, "ENERGY_Power"), [0, 0]);
}
