/** Questions and rollups over HTTP, held against what SQL says of the same rows. */
import assert from "node:assert/strict";
import { Buckets, Zone } from "../../src/platform/time/buckets.ts";
import { type Random, seeded } from "../support/random.ts";
import { until } from "../support/wait.ts";
import { assertLargeAnswers, MANY_ROWS } from "./large_answers.ts";
import { IngestPlant, type Reading, readings } from "./plant.ts";

const HOUR = 3_600_000;
const T0 = Date.UTC(2026, 0, 1);
const HOURLY = "rollups: [{table: hourly, by: [site, device], values: [value]}]";

/** Out of order, with moments that repeat, values that are none, and topics without a device. */
function untidy(random: Random, count: number): Reading[] {
  return Array.from({ length: count }, () => [
    `plant/${random.pick(["a", "b"])}${random.pick(["/d1", "/d1", "/d2", "/dü", ""])}`,
    {
      ts: random.pick([
        T0 + random.below(300) * 900_000,
        T0 + random.below(70 * HOUR),
        T0 + 9 * HOUR,
        T0 + 9 * HOUR,
        null,
      ]),
      value: random.chance(0.1) ? "off" : random.below(400) / 4,
    },
  ]);
}

const iso = (ms: string) => `strftime('%Y-%m-%dT%H:%M:%fZ', ${ms} / 1000.0, 'unixepoch') AS time`;

function figuresSql(by: string, width: number, where: string): string {
  const figures = ["count", "avg", "min", "max", "first_value", "last_value"]
    .map((figure) => `${figure}(value) OVER w AS value_${figure.split("_")[0]}`);
  return `SELECT DISTINCT ${iso(`ts / ${width} * ${width}`)}, ${by}, ${figures} FROM readings ` +
    `WHERE ts NOTNULL AND value NOTNULL AND ${where} WINDOW w AS (PARTITION BY ${by}, ts / ${width} ` +
    `ORDER BY ts, _id ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING) ORDER BY ${by}, 1`;
}

const [FROM, TO] = [T0 + 4.25 * HOUR, T0 + 50.5 * HOUR];
const CHOICES = [
  ["", "1"],
  ["device=d1&device=dü&device=d1", "device IN ('d1', 'dü')"],
  [`topic=plant/+/d2/%23&from=${FROM}&to=${TO}`, `device = 'd2' AND ts >= ${FROM} AND ts < ${TO}`],
  ["topic=plant/a/d1&value.lt=3", "_topic = 'plant/a/d1' AND value < 3"],
];

Deno.test("answers are those of SQL, whichever indexes the table has", async () => {
  const indexes = [
    "",
    "[device, ts, value]",
    "ts",
    "[site, device, ts], [_topic, ts]",
    "[device, value]",
  ];
  const routes = indexes.map((index, i) =>
    readings(`index: [${index}]`).slice(7).replace("readings", `t${i}`)
  );
  await using plant = await IngestPlant.start({ ingest: readings() + routes.join("") });
  await plant.publish(untidy(seeded("questions"), 3_000));
  for (const [choice, where] of CHOICES) {
    const ranked = (also: string) =>
      `SELECT *, row_number() OVER (PARTITION BY device ORDER BY ts DESC, _id DESC) AS n FROM readings WHERE ts NOTNULL AND ${where} ${also}`;
    for (
      const [query, sql] of Object.entries({
        "last?by=device": `SELECT ${iso("ts")}, device, site, value, note FROM (${
          ranked("")
        }) WHERE n = 1`,
        "last?by=device&values=value": `SELECT ${iso("ts")}, device, value FROM (${
          ranked("AND value NOTNULL")
        }) WHERE n = 1`,
        "series?by=site&values=value": `SELECT ${iso("ts")}, site, value FROM (${
          ranked("")
        }) ORDER BY site, ts, _id`,
        "series?by=site&every=3h": figuresSql("site", 3 * HOUR, where),
      })
    ) {
      const expected = plant.sql(sql);
      assert.ok(expected.length > 0);
      for (const [i, index] of indexes.entries()) {
        assert.deepEqual(
          (await plant.ask(`${query}&${choice}`, `t${i}`)).rows,
          expected,
          `${query}&${choice} by ${index}`,
        );
      }
    }
  }
});

Deno.test("N19 a rollup counts late rows and each row once, over a kill, and outlives them", async () => {
  const random = seeded("rollups");
  await using plant = await IngestPlant.start({ ingest: readings() });
  await plant.publish(untidy(random, 500));
  plant.configure({ ingest: readings(HOURLY) });
  for (let round = 0; round < 2; round++) {
    await plant.broker.kill();
    await plant.broker.startAgain();
    await plant.rolledUp();
    await until("its use", async () => (await plant.ask("series?every=1d")).source === "hourly");
    await plant.publish(untidy(random, 500));
    for (const [choice, where] of CHOICES) {
      const { source, rows } = await plant.ask(`series?by=site,device&every=1d&${choice}`);
      assert.deepEqual(rows, plant.sql(figuresSql("site, device", 24 * HOUR, where)), choice);
      if (!choice.includes("topic")) assert.equal(source, "hourly");
    }
  }
  const span = await plant.ask(`series?by=site,device&every=2h&from=${FROM}&to=${TO}`);
  assert.deepEqual(
    [span.source, span.rows],
    ["hourly", plant.sql(figuresSql("site, device", 2 * HOUR, `ts >= ${FROM} AND ts < ${TO}`))],
  );
  assert.equal((await plant.ask("series?every=1d&time_zone=Asia/Kolkata")).source, "readings");
  const expected = plant.sql(figuresSql("site, device", HOUR, "1"));
  await plant.broker.kill();
  plant.configure({ ingest: readings(`retention_period: 1s, ${HOURLY}`), delayDeletions: false });
  await plant.broker.startAgain();
  await until(
    "retention",
    () => plant.sql("SELECT 1 FROM readings LIMIT 1").length === 0,
    undefined,
    100,
  );
  assert.deepEqual((await plant.ask("series?by=site,device&every=1h")).rows, expected);
  await plant.broker.stop();
  plant.configure({ ingest: readings(HOURLY.replace("site, ", "")) });
  await assert.rejects(plant.broker.startAgain(), /table "hourly" .* it holds the figures/);
});

Deno.test("N19 a repeated reading makes no row under unique, and a rollup has a retention of its own", async () => {
  const ingest = (period: string) =>
    readings(`unique: [device, ts], ${HOURLY.replace("}", `, retention_period: ${period}}`)}`);
  await using plant = await IngestPlant.start({ ingest: ingest("none") });
  const now = Date.now();
  const sent = [now, now - 100 * HOUR, new Date(now).toISOString(), null, null];
  await plant.publish(sent.map((ts, value) => ["plant/a/d1", { ts, value }]));
  assert.deepEqual(plant.sql("SELECT value FROM readings ORDER BY _id").map(({ value }) => value), [
    0,
    1,
    3,
    4,
  ]);
  await plant.rolledUp();
  assert.equal(plant.sql("SELECT 1 FROM hourly").length, 2);
  await plant.broker.stop();
  plant.configure({ ingest: ingest("1d"), delayDeletions: false });
  await plant.broker.startAgain();
  await plant.broker.line(/retention removed rows.*table=hourly removed=1/);
  assert.deepEqual(plant.sql("SELECT value_count, value_avg FROM hourly"), [{
    value_count: 1,
    value_avg: 0,
  }]);
  assert.deepEqual((await plant.ask("series?every=1h")).rows.map((row) => row.value_avg), [1, 0]);
});

Deno.test("buckets follow the clocks and the calendar of their zone", () => {
  for (
    const [name, width, at, start, hours] of [
      ["Europe/Berlin", "1d", "2026-03-29T12:00Z", "2026-03-29T00:00:00.000+01:00", 23],
      ["Europe/Berlin", "1d", "2026-10-25T22:59Z", "2026-10-25T00:00:00.000+02:00", 25],
      ["Europe/Berlin", "1h", "2026-10-25T00:30Z", "2026-10-25T02:00:00.000+02:00", 1],
      ["Europe/Berlin", "1h", "2026-10-25T01:00Z", "2026-10-25T02:00:00.000+01:00", 1],
      ["Europe/Berlin", "8h", "2026-10-25T06:00Z", "2026-10-25T00:00:00.000+02:00", 9],
      ["America/Sao_Paulo", "1d", "2018-11-04T12:00Z", "2018-11-04T01:00:00.000-02:00", 23],
      ["Asia/Kathmandu", "1h", "2026-01-01T00:00Z", "2026-01-01T05:00:00.000+05:45", 1],
      ["UTC", "1w", "2026-01-04T23:00Z", "2025-12-29T00:00:00.000Z", 168],
      ["America/New_York", "1mo", "2024-03-01T04:00Z", "2024-02-01T00:00:00.000-05:00", 29 * 24],
      ["UTC", "1y", "1969-07-20T00:00Z", "1969-01-01T00:00:00.000Z", 365 * 24],
    ] as const
  ) {
    const zone = new Zone(name);
    const buckets = new Buckets(width, zone);
    const [from, to] = [buckets.start(Date.parse(at)), buckets.end(Date.parse(at))];
    assert.deepEqual([zone.text(from), (to - from) / HOUR], [start, hours]);
  }
});

Deno.test("text stays text in CSV, a large answer arrives whole, and twenty panels are served", async () => {
  await using plant = await IngestPlant.start({
    ingest: readings("index: [[note, ts], [device, ts, value]]"),
  });
  const notes = ["=1+1", " @x", 'a,"b"\n-c', "x;=2", "plain"];
  await plant.publish(notes.map((note) => ["plant/a/x", { ts: T0, value: -1.5, note }]));
  const csv = await plant.request(
    "ingest/readings/series?values=value,note&format=csv&from=2026-01-01&time_zone=Europe/Berlin",
    "GET",
    "panel",
  );
  const lines = ["'=1+1", "' @x", `"a,""b""\n'-c"`, `"x;'=2"`, "plain"].map((note) =>
    `2026-01-01T01:00:00.000+01:00,-1.5,${note}\r\n`
  );
  assert.equal(csv.body, `time,value,note\r\n${lines.join("")}`);
  // Text that no well-formed string spells must not derail the walk through an index.
  await plant.publish(["q\ud800", "r\0a", "s"].map((note) => ["plant/a/x", { ts: T0, note }]));
  assert.equal((await plant.ask("last?by=note")).rows.length, 8);
  plant.sql("DELETE FROM readings");
  plant.fill(MANY_ROWS);
  await assertLargeAnswers(plant);
  for (
    const [query, says] of [
      ["series?every=1h&values=note", /values takes value/],
      ["series?by=doc", /by takes site, device/],
      ["series?every=hour", /every is no width/],
      ["last?time_zone=Mars", /is no time zone/],
      ["last?devise=1", /no such parameter/],
      ["last?from=2026-02-30", /from is no moment/],
    ] as const
  ) {
    const { status, body } = await plant.request(`ingest/readings/${query}`);
    assert.equal(status, 400, query);
    assert.match(body, says);
  }
  const panels = await Promise.all(
    Array.from({ length: 20 }, (_, i) => plant.ask(`series?device=d${i % 12}&every=1h`)),
  );
  assert.deepEqual(panels.map(({ rows }) => rows.length), new Array(20).fill(9));
});
