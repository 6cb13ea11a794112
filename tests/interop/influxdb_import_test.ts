/** A week of Telegraf's readings leaves InfluxDB in the ways that the manual gives. */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { InfluxDb } from "../../bench/support/influxdb.ts";
import { daysAgo, siteWith } from "../import/scenario.ts";

const ROOMS = ["Büro", "hall", "living room"];
const FIELDS = ["temp", "humidity"];

function week(): string[] {
  return ROOMS.flatMap((room, r) =>
    Array.from({ length: 7 * 144 }, (_, i) => {
      const temp = (15 * r - 10 + 9 * Math.sin(i / 37)).toFixed(3);
      const humidity = i % 5 === 0 ? "" : `,humidity=${40 + i * (r + 3) % 23}i`;
      return `mqtt_consumer,host=pi,topic=home/${room.replace(" ", "\\ ")}/climate ` +
        `temp=${temp}${humidity} ${daysAgo(40) + i * 600_000 + r}`;
    })
  );
}

Deno.test("a week from InfluxDB has the same daily means after its import", async () => {
  await using influx = await InfluxDb.start();
  await influx.write(week());
  const seriesOf = async (query: string) =>
    (await (await fetch(`${influx.urlOf(query)}&epoch=ms`)).json()).results[0].series as {
      tags: { topic: string };
      values: number[][];
    }[];
  const csvOf = async (query: string) => {
    const { port } = new URL(influx.urlOf(""));
    const args = ["-host", "127.0.0.1", "-port", port, "-database", "bench", "-format", "csv"];
    const command = new Deno.Command("influx", { args: [...args, "-execute", query] });
    return (await command.output()).stdout;
  };
  // Debian has no influx_inspect. This is its layout: series by series, and one field a line.
  let lines = "# DDL\nCREATE DATABASE bench WITH NAME autogen\n# DML\n# CONTEXT-DATABASE:bench\n";
  for (const field of FIELDS) {
    for (
      const { tags, values } of await seriesOf(`SELECT ${field} FROM mqtt_consumer GROUP BY *`)
    ) {
      const series = `mqtt_consumer,host=pi,topic=${tags.topic.replace(" ", "\\ ")}`;
      for (const [at, value] of values) lines += `${series} ${field}=${value} ${at}000000\n`;
    }
  }
  const files = {
    plain: await csvOf("SELECT * FROM mqtt_consumer"),
    by_series: await csvOf("SELECT * FROM mqtt_consumer GROUP BY *"),
    inspected: gzipSync(lines),
  };
  await using site = await siteWith(
    Object.keys(files).map((table) => `
  - {filter: home/+/climate, table: ${table}, columns: {temp: REAL, humidity: INTEGER},
     retention_period: ${table === "plain" ? "none" : "7d"},
     rollups: [{table: ${table}_hourly, every: 1h, by: [_topic], values: [temp, humidity],
                retention_period: none}]}`).join(""),
  );
  await site.broker.stop();
  for (const [table, content] of Object.entries(files)) {
    assert.doesNotMatch(await site.imports(table, content), /left out/);
  }
  await site.broker.startAgain();
  await site.broker.line(/retention removed rows.*table=inspected /);

  const means = await seriesOf(
    `SELECT mean(temp), mean(humidity) FROM mqtt_consumer WHERE time >= ${daysAgo(40)}ms ` +
      `AND time < ${daysAgo(33)}ms GROUP BY time(1d), topic`,
  );
  const rounded = ([topic, at, ...means]: unknown[]) =>
    `${topic} ${at} ${means.map((mean) => Number(mean).toPrecision(11))}`;
  const expected = means.flatMap(({ tags, values }) =>
    values.map((row) => rounded([tags.topic, ...row]))
  );
  assert.equal(expected.length, 7 * ROOMS.length);
  for (const table of Object.keys(files)) {
    const { rows } = await site.ask(`${table}/series?by=_topic&every=1d&from=-60d`);
    const found = rows.map((row: Record<string, string>) =>
      rounded([row._topic, Date.parse(row.time), row.temp_avg, row.humidity_avg])
    );
    assert.deepEqual(found.sort(), expected.sort(), table);
  }
});
