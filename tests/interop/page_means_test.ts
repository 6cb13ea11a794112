/** The mean over time in a plot, in Chromium. */
import assert from "node:assert/strict";
import { ShortStart } from "../operations/short_start.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

Deno.test("a measurement's plot shows the mean over time", async (t) => {
  await using start = await ShortStart.open(
    "",
    `ingest:
  routes:
    - {filter: plugs/+, table: plugs, retention_period: 30d, columns: {power: REAL},
       rollups: [{table: plugs_hourly, every: 1h, by: [_topic], values: [power]}]}
    - {filter: mixed/+, table: mixed, retention_period: 30d, columns: {power: REAL},
       rollups: [{table: mixed_hourly, every: 1h, by: [], values: [power]}]}
    - {filter: tags/+, table: tags, columns: {id: TEXT, room: TEXT, power: REAL}}
    - {filter: fridges/+, table: fridges, columns: {power: REAL}}
    - {filter: meters/+, table: meters, columns: {power: REAL}}
    - filter: probe/+
      table: probe
      store_cleared: true
      columns: {number: {type: REAL, from: payload}, text: {type: TEXT, from: payload}}
values:
  - {topic: meters/heater, field: power, unit: kW, scale: 0.001}`,
  );
  const today = Math.floor(Date.now() / DAY) * DAY;
  const [recent, old] = [today - 3 * DAY, today - 100 * DAY];
  using database = openDatabase(start.broker.database);
  const insert = (topic: string, at: number, power: number) =>
    database.prepare(
      `INSERT INTO ${topic.split("/")[0]} (_topic, _received_at, doc) VALUES (?, ?, ?)`,
    ).run(topic, at, JSON.stringify({ power }));
  // A running broker might delete the old rows before its rollups have them.
  await start.broker.stop();
  database.exec("BEGIN IMMEDIATE");
  // A cycle takes 1,200 Wh, which is 50 W over its day. The mean of its readings is 437.5 W.
  for (const topic of ["plugs/washer", "mixed/a", "mixed/b"]) {
    for (const day of [old, recent]) {
      insert(topic, day - 2 * DAY, 0);
      insert(topic, day + 12 * HOUR, 2_000);
      for (let i = 0; i < 30; i++) {
        insert(topic, day + 12 * HOUR + (30 + i) * MINUTE, 390 + i % 2 * 20);
      }
      insert(topic, day + 13 * HOUR, 0);
    }
  }
  [[-4, 0], [2, 2_000], [6, 0], [14, 2_000]]
    .forEach(([hour, power]) => insert("meters/heater", recent + hour * HOUR, power));
  for (let i = 0; i < 72; i++) insert("meters/dead", recent + i * 5 * MINUTE, 90 + i % 2);
  for (let i = 0; i < 12; i++) insert("fridges/dead", recent + i * 5 * MINUTE, i < 8 ? 90 : 0);
  const single = database.prepare("INSERT INTO probe (_topic, _received_at, doc) VALUES (?, ?, ?)");
  [10, null, 20].forEach((payload, i) =>
    single.run("probe/a", recent + i * 20 * MINUTE, JSON.stringify({ payload }))
  );
  for (const [i, id] of [..."abab"].entries()) {
    database.prepare("INSERT INTO tags (_topic, _received_at, doc) VALUES ('tags/x', ?, ?)")
      .run(
        recent + i + (i >> 1) * MINUTE,
        JSON.stringify({ id, room: "hall", power: i % 2 * 100 }),
      );
  }
  database.exec("COMMIT");
  await start.broker.startAgain();
  const behind = database.prepare("SELECT 1 FROM saguin_rollups WHERE up_to = 0");
  await until("the rollups", () => behind.get() === undefined);
  database.exec(`DELETE FROM plugs WHERE _received_at < ${today - 30 * DAY}`);
  await start.restart();
  await using browser = Browser.start();
  await browser.open({ url: start.link, timeZone: "UTC" });
  const show = (table: string, from: number, to: number) =>
    browser.evaluate(`location.hash = "tables?table=${table}&field=power&from=${from}&to=${to}"`);

  await t.step("from the value before the range to its end", async () => {
    await show("plugs", recent, recent + DAY);
    await browser.until("#plot .figures", "mean 50max 2,000values 32$");
  });

  await t.step("also when only the rollup has that value, and in the export", async () => {
    await show("plugs", old, old + 2 * DAY);
    await browser.until("#plot .figures", "mean 25max 2,000values 32$");
    const file = await browser.download("button:text-is('Export as CSV')");
    assert.match(file, /12:00:00,1200,390,2000\r/);
  });

  await t.step("buckets of an earlier release give an estimate", async () => {
    database.exec("UPDATE plugs_hourly SET power_held = NULL");
    await show("plugs", old, old + 3 * DAY);
    await browser.until("#plot", "mean \\(estimate\\) \\d[^]*are an estimate");
  });

  await t.step("the line holds what the mean counts", async () => {
    // In the middle of this range, the heater is nearer to its next start than to its stop.
    await show("meters&topic=meters/heater", recent + 4 * HOUR, recent + 20 * HOUR);
    await browser.until("#plot .figures", "min 0 kWmean 1 kWmax 2 kWvalues 2$");
    await browser.hover("#plot .chart");
    await browser.until("#plot .reading", "^0 kW");
  });

  await t.step("a scale does not round the mean away", async () => {
    await show("meters&topic=meters/heater", recent, recent + 12 * HOUR);
    await browser.until("#plot .figures", "mean 0.667 kWmax 2 kW");
  });

  await t.step("an empty range names the reading before it", async () => {
    await show("meters&topic=meters/heater", recent + 15 * HOUR, recent + 16 * HOUR);
    await browser.until("#plot .empty", "The last was 2 kW, at .*14:00");
  });

  await t.step("the plot says how much time the mean leaves out", async () => {
    await show("meters&topic=meters/dead", recent, recent + DAY);
    await browser.until("#plot", "gaps, which are 75% of the time");
  });

  await t.step("a silence that holds is named, beside the mean of readings", async () => {
    await show("fridges", recent, recent + DAY);
    await browser.until("#plot", "silences, which are 96% of the time.* readings, which is 60\\.");
    await show("fridges", recent, recent + HOUR);
    await browser.until("#plot .figures", "mean 60max");
    assert.doesNotMatch(await browser.evaluate("plot.innerText"), /readings/);
  });

  await t.step("lines of different units have no common figures", async () => {
    await show("meters", recent, recent + DAY);
    await browser.until("#plot .figures", "last valuesvalues 75$");
  });

  await t.step("a time without a number is left out, also if no topic is chosen", async () => {
    await browser.evaluate(
      `location.hash = "tables?table=probe&field=number&from=${recent}&to=${recent + HOUR}"`,
    );
    await browser.until("#plot .figures", "mean 15max");
  });

  await t.step("a line of several devices has the mean of readings", async () => {
    for (const by of ["", "room"]) {
      await show("mixed", old, old + DAY);
      await browser.until("#plot .figures", "mean of readings 438max");
      await show(`tags&by=${by}`, recent, recent + HOUR);
      await browser.until("#plot .figures", "mean of readings 50max");
    }
  });
});
