/** Where the times of a CSV file get their zone from. */
import assert from "node:assert/strict";
import { ABBREVIATIONS } from "../../src/import/abbreviations.ts";
import { BERLIN, read, timed } from "./dry_run.ts";

const TOPIC = ["--topic=home/hall"];
const inZone = (zone: string) => [...TOPIC, `--time-zone=${zone}`];
const parsed = (...times: string[]) => times.map((it) => Date.parse(it));

Deno.test("an abbreviation is read in a zone that uses it, and settles the repeated hour", async () => {
  for (
    const [zone, written, right] of [
      ["America/Chicago", "02-Nov-25 1:30:00 AM CST", "2025-11-02T01:30-06:00"],
      ["US/Central", "02-Nov-25 1:30:00 AM CDT", "2025-11-02T01:30-05:00"],
      ["Asia/Shanghai", "2025-07-01 12:00 CST", "2025-07-01T12:00+08:00"],
      ["Europe/Berlin", "26.10.2025 02:30 MEZ", "2025-10-26T02:30+01:00"],
      ["Europe/Berlin", "2025-10-26T02:30:00.5 (cest)", "2025-10-26T02:30:00.5+02:00"],
      ["Europe/Berlin", "2025-07-01 12:00 GMT", "2025-07-01T12:00Z"],
      ["Europe/Jersey", "2025-07-01 12:00BST", "2025-07-01T12:00+01:00"],
      ["Europe/Dublin", "2025-07-01 12:00 IST", "2025-07-01T12:00+01:00"],
      ["Asia/Kolkata", "2025-07-01 12:00 IST", "2025-07-01T12:00+05:30"],
      ["Australia/Sydney", "2025-04-06 02:30 AEDT", "2025-04-06T02:30+11:00"],
      ["Europe/Moscow", "2014-10-25 12:00 MSK", "2014-10-25T12:00+04:00"],
      ["Europe/Moscow", "2014-10-26 12:00 MSK", "2014-10-26T12:00+03:00"],
    ]
  ) {
    const { times, said } = await read(timed([written]), inZone(zone));
    assert.deepEqual(times, parsed(right), written);
    assert.doesNotMatch(said, /twice|abbreviation/);
  }
  const column =
    'temp: REAL, time: {type: TIMESTAMP, format: "%y%m%d %H%M", time_zone: Asia/Tokyo}';
  const { times } = await read(timed(["250701 1200 JST"]), TOPIC, column);
  assert.deepEqual(times, parsed("2025-07-01T03:00Z"));
});

Deno.test("an abbreviation of the other season is read as written, with a warning", async () => {
  const { times, said } = await read(timed(["2025-07-01 12:00 CST"]), inZone("America/Chicago"));
  assert.deepEqual(times, parsed("2025-07-01T18:00Z"));
  assert.match(said, /by their abbreviation, although America\/Chicago had another one then: 1/);
});

Deno.test("an abbreviation without a zone that uses it names the flag", async () => {
  const london = timed(["2025-01-01 12:00 GMT", "2025-07-01 12:00 BST", "2025-07-02 12:00 BST"]);
  await assert.rejects(read(london, TOPIC), /ends in BST; add --time-zone/);
  const withOffset = await read(timed(["2025-07-01 12:00:00 +0200 CEST"]), TOPIC);
  assert.deepEqual(withOffset.times, parsed("2025-07-01T10:00Z"));
  // Ireland's IST has the offset of Berlin's winter, and EST that of Chicago's summer.
  for (
    const [zone, letters] of [
      ["Europe/Berlin", "IST"],
      ["America/Chicago", "EST"],
      ["UTC", "CET"],
      ["-06:00", "CST"],
      ["America/Chicago", "CT"],
    ]
  ) {
    const { times, said } = await read(timed([`2025-01-01 12:00 ${letters}`]), inZone(zone));
    assert.deepEqual(times, []);
    assert.match(said, new RegExp(`line 2 is left out: .* ends in ${letters}.*--time-zone`));
  }
  assert.match((await read(timed(["2025-02-30 12:00 CET"]), BERLIN)).said, /is no time such as/);
});

Deno.test("a footer with an abbreviation is left out, and stops no import", async () => {
  for (const footer of ["2025-07-02 09:00 CEST", "2025-07-02 09:00 CEST,exported"]) {
    const { times, said } = await read([...timed(["2025-07-01T12:00Z"]), footer], TOPIC);
    assert.deepEqual(times, parsed("2025-07-01T12:00Z"));
    assert.match(said, /line 3 is left out/);
  }
});

Deno.test("the runtime still has each name that the abbreviations are listed by", () => {
  const moments = parsed("2008-01-01", "2008-07-01", "2016-01-01", "2025-01-01", "2025-07-01");
  const names = new Set(
    Intl.supportedValuesOf("timeZone").flatMap((timeZone) => {
      const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "long" });
      return moments.map((at) => format.formatToParts(at).at(-1)!.value);
    }),
  );
  assert.deepEqual(Object.keys(ABBREVIATIONS).filter((name) => !names.has(name)), []);
});

Deno.test("the zone is that of the line, the flag, the column or the heading, in this order", async () => {
  const heading = "Date Time, GMT+02:00";
  const lines = [`"${heading}",temp`, "2025-11-20 12:00,1", "2025-11-20 12:00Z,1"];
  const of = async (options: string, ...flags: string[]) => {
    const columns = `temp: REAL, ts: {type: TIMESTAMP, ${options}}`;
    const { times, said } = await read(
      lines,
      [...TOPIC, `--column=ts=${heading}`, ...flags],
      columns,
    );
    return [
      ...times.map((at) => new Date(at).getUTCHours()),
      said.includes(`heading "${heading}"`),
    ];
  };
  assert.deepEqual(await of(""), [10, 12, false]);
  assert.deepEqual(await of('format: "%Y-%m-%d %H:%M"'), [10, 12, false]);
  assert.deepEqual(await of("time_zone: Asia/Tokyo"), [3, 12, true]);
  assert.deepEqual(await of("time_zone: Asia/Tokyo", "--time-zone=Europe/Berlin"), [11, 12, true]);
  assert.deepEqual(await of("", "--time-zone=GMT+02:00"), [10, 12, false]);
  assert.deepEqual(await of("", "--time-zone=Europe/Athens"), [10, 12, false]);
  assert.deepEqual(await of("", "--time-zone=UTC-5"), [17, 12, true]);
});

Deno.test("a heading gives a zone only if it has exactly one offset", async () => {
  const under = (text: string) => read([`Time (${text});temp`, "2025-07-01 12:00;1"], TOPIC);
  for (
    const [text, offset] of [
      ["GMT-07:00", "-07:00"],
      ["UTC−5", "-05:00"],
      ["utc +0530", "+05:30"],
      ["+01:00", "+01:00"],
    ]
  ) {
    assert.deepEqual((await under(text)).times, parsed(`2025-07-01T12:00${offset}`));
  }
  for (
    const text of [
      "Etc/GMT+2",
      "UTC+5.5",
      "UTC+1/+2",
      "UTC+1 or UTC+2",
      "UTC - 10 min",
      "GMT+15",
      "00:00-12:00",
    ]
  ) {
    await assert.rejects(under(text), /has no zone/, text);
  }
});

Deno.test("each part of a joined file, and each column of times, has its heading's offset", async () => {
  for (const form of ["At (GMT+0N:00)", "At GMT+0N:00"]) {
    const [summer, winter] = ["2", "1"].map((it) => form.replace("N", it));
    const lines = [`${summer},temp`, "2025-10-20 12:00,1", `${winter},temp`, "2025-11-20 12:00,1"];
    const { times } = await read(lines, [...TOPIC, `--time-column=${summer}`]);
    assert.deepEqual(times, parsed("2025-10-20T10:00Z", "2025-11-20T11:00Z"));
  }
  const lines = [
    "Date,Time (UTC+2),a,b (UTC+3)",
    "2025-07-01,12:00,2025-07-01 12:00,2025-07-01 12:00",
  ];
  const { docs } = await read(lines, TOPIC, "ts: TIMESTAMP, a: TIMESTAMP, b: TIMESTAMP");
  const [ten, nine] = parsed("2025-07-01T10:00Z", "2025-07-01T09:00Z");
  assert.deepEqual(docs, [{ ts: ten, a: ten, b: nine }]);
});

Deno.test("the end of an interval is not taken for an offset", async () => {
  const on = (...times: string[]) => timed(times.map((it) => `2026-07-14 ${it}`));
  const hours = ["9:00-10:00", "10:00-11:00", "10:00-11:00", "11:00-12:00"];
  for (const times of [hours, hours.toReversed(), ["10:00-10:15", "10:15-10:30", "10:30-10:45"]]) {
    await assert.rejects(read(on(...times), inZone("UTC")), /its times are intervals/);
  }
  // Two sites report in turn, and pass the hours that equal their offsets.
  const sites = ["04:00", "05:00", "06:00"].flatMap((it) => [`${it}-05:00`, `${it}-06:00`]);
  const { times } = await read(on(...sites), TOPIC);
  assert.deepEqual(times, parsed(...sites.map((it) => `2026-07-14T${it}`)));
});

Deno.test("an interval whose end is the offset of no zone stops the import, also without a chain", async () => {
  for (const span of ["06:00-14:00", "08:00-08:15", "10:00-11:30"]) {
    await assert.rejects(read(timed([`2026-07-14 ${span}`]), TOPIC), /its times are intervals/);
  }
  const written = ["02:00-02:30", "03:00-03:30", "09:00-09:30", "06:00-12:00"]
    .map((it) => `2026-07-14T${it}`);
  assert.deepEqual((await read(timed(written), TOPIC)).times, parsed(...written));
});

Deno.test("intervals in a footer or in comments stop no import", async () => {
  const shifts = ["00:00-08:00", "08:00-16:00", "16:00-24:00"];
  for (const footer of [shifts.map((it) => `${it},5`), shifts.map((it) => `# tariff ${it}`)]) {
    const { times } = await read([...timed(["2025-07-01T12:00Z"]), ...footer], TOPIC);
    assert.deepEqual(times, parsed("2025-07-01T12:00Z"));
  }
});

Deno.test("times with an offset before their abbreviation need no zone", async () => {
  const written = ["09:00:00 CEST", "10:00:00 +0200 CEST", "11:00:00 +0200 CEST"];
  const { times } = await read(timed(written.map((it) => `2025-07-01 ${it}`)), TOPIC);
  assert.deepEqual(times, parsed("2025-07-01T08:00Z", "2025-07-01T09:00Z"));
});
