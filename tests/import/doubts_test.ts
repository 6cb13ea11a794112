/** An import stops where it cannot know, and the way out that it names works. */
import assert from "node:assert/strict";
import { ImportStopped } from "../../src/import/reading.ts";
import { BERLIN, HALL, NOON, read, timed } from "./dry_run.ts";

const DAYS = ["2025-04-14", "2025-04-15"];
const CLOCKS = ["00:00", "08:15", "16:30"];
const MOMENTS = DAYS.flatMap((day) => CLOCKS.map((clock) => Date.parse(`${day}T${clock}Z`)));
const minute = (n: number) => new Date(Date.UTC(2025, 0, 1, 0, n)).toISOString();
const portal = (line: (day: string, clock: string) => string) =>
  DAYS.flatMap((day) => CLOCKS.map((clock) => line(day, clock)));

async function refusal(...args: Parameters<typeof read>): Promise<string> {
  const error = await read(...args).catch((error) => error);
  assert.ok(error instanceof ImportStopped, error.said ?? error);
  return error.message;
}

/** Returns the arguments that a shell makes of a text. */
function typed(text: string): string[] {
  const { stdout } = new Deno.Command("sh", { args: ["-c", `printf '%s\\n' ${text}`] })
    .outputSync();
  return new TextDecoder().decode(stdout).trimEnd().split("\n");
}

Deno.test("N43 repeated dates beside times of day stop the import, and both ways out work", async () => {
  for (const form of ["$1-$2-$3", "$2/$3/$1", "$3.$2.$1 00:00:00", "$1$2$3", "$3 Apr $1"]) {
    const lines = ["Jour;temp;Heure d'arrivée;Durée"].concat(
      portal((day, clock) => `${day.replace(/(.+)-(.+)-(.+)/, form)};1;${clock};0:15`),
    );
    const flags = [...HALL, "--time-column=jour"];
    const said = await refusal(lines, flags);
    assert.match(said, /"Heure d'arrivée" \(16:30\) or "Durée" \(0:15\)/);
    const [, pair, midnight] = /as in (.+) or, .* use (.+) to store/.exec(said)!;
    for (const before of [HALL, flags]) {
      assert.deepEqual((await read(lines, [...before, ...typed(pair)])).times, MOMENTS, form);
      const { times } = await read(lines, [...before, ...typed(midnight)]);
      assert.deepEqual(times, portal((day) => day).map(Date.parse), form);
    }
  }
});

Deno.test("N43 daily rows need no flag, with several topics or with a few repeats", async () => {
  const rooms = portal((day, clock) => `${day},${clock.slice(0, 2)},1,${clock}`);
  assert.equal((await read(["date,room,temp,run", ...rooms], ["--time-zone=UTC"])).rows.length, 6);
  const days = [14, 14, 14, 14, 15, 16].map((day) => `2025-04-${day},1,06:${day}`);
  assert.equal((await read(["date,temp,sunrise", ...days])).rows.length, 6);
  const addresses = portal((day) => `${day},1,00:11:22:33:44:55`);
  assert.equal((await read(["date,temp,mac", ...addresses])).rows.length, 6);
});

Deno.test("two --time-column flags overrule the guess, in either order", async () => {
  const lines = [
    "Date,Time,temp,At",
    ...portal((day, at) => `${day},01:00,1,${at}`),
    `${DAYS[0]},,6,`,
  ];
  const of = (...names: string[]) =>
    read(lines, [...HALL, ...names.map((it) => `--time-column=${it}`)]);
  for (const { times, said } of [await of("Date", "At"), await of("at", "date")]) {
    assert.deepEqual(times, MOMENTS);
    assert.match(said, /line 8 is left out: it has no time of day/);
  }
  assert.equal((await of("Date", "midnight")).times[1], MOMENTS[0]);
  await assert.rejects(of("Date", "Hour"), /a column "Date" and a column "Hour"/);
  await assert.rejects(of("Date", "Time", "At"), /given too often/);
  await assert.rejects(of("", "At"), /needs a value/);
});

Deno.test("N44 proof of the decimal mark counts anywhere in the file", async () => {
  const of = (first: string, last: string) => [
    "time,temp,x",
    ...[first, ...Array(1_100).fill("5,"), last].map((it, n) => `${minute(n)},${it}`),
  ];
  assert.match(await refusal(of("1.230,", '"21,5",')), /^line 2: "1.230" .*--decimal comma/);
  assert.match(await refusal(of("1.230,", '5,"21,5 °C"')), /also has "21,5 °C".*--decimal/);
  const first = async (lines: string[], ...flags: string[]) =>
    (await read(lines, [...HALL, ...flags])).docs[0];
  assert.deepEqual(await first(of("1.230,", '5,"21,5"'), "--decimal=comma"), { temp: 1230 });
  assert.deepEqual(await first(of('"1,230",', '"21,5",')), { temp: 1.23 });
  assert.deepEqual(await first(of("1.230,", "5,")), { temp: 1.23 });
  assert.deepEqual(await first(of("1.5,1.230", '"21,5",')), { temp: 1.5, x: 1.23 });
});

Deno.test("N44 a column that the table does not keep can only stop the import", async () => {
  const of = (...rows: string[]) => ["time,temp,x", ...rows.map((it) => `${NOON},${it}`)];
  assert.equal((await read(of("1.230,192.168.100.200", "1.5,"))).docs[0].temp, 1.23);
  assert.equal((await read(of("5,1.230", '5,"21,5"'))).docs[0].x, 1.23);
  assert.match(await refusal(of('"1,230","21,5"')), /--decimal/);
  const leftOut = [...of('5,"21,5"', "1.230"), "Total 2025,1.230,"];
  assert.equal((await read(leftOut)).rows.length, 1);
});

Deno.test("24:00 is the next midnight, also after a day of 23 or 25 hours", async () => {
  for (
    const [written, right, format] of [
      ["2025-12-31T24:00:00.000Z", "2026-01-01T00:00"],
      ["2024-02-28 24:00-05:00", "2024-02-29T05:00"],
      ["30.03.2025 24:00", "2025-03-30T22:00"],
      ["26.10.2025 24:00:00", "2025-10-26T23:00"],
      ["2025-10-26 24:00 CET", "2025-10-26T23:00"],
      ["202501242400", "2025-01-24T23:00"],
      ["01/02/2025 24.00.00", "2025-01-02T23:00", "%m/%d/%Y %H.%M.%S"],
      ["2025-01-24 10:24:00", "2025-01-24T09:24"],
    ]
  ) {
    const columns = format && `temp: REAL, time: {type: TIMESTAMP, format: "${format}"}`;
    const { times } = await read(timed([written]), BERLIN, columns);
    assert.deepEqual(times, [Date.parse(`${right}Z`)], written);
  }
  const hourly = await read(timed(["2025013124"]), [...HALL, "--date-order=ymd"]);
  assert.deepEqual(hourly.times, [Date.UTC(2025, 1)]);
  const wrong = ["01 24:01", "01 24:00:01", "01 24:00:00.5", "30 24:00", "01 13:00-24:00"];
  assert.deepEqual((await read(timed(wrong.map((it) => `2025-02-${it}`)))).times, []);
});

Deno.test("a single row with the topic and time of an earlier one is named", async () => {
  const rows = Array.from({ length: 10_050 }, (_, n) => `${minute(n)},1,ok`);
  const of = async (rows: string[]) =>
    (await read(["time,temp,note", ...rows], HALL, "temp: REAL, note: TEXT")).said;
  assert.match(await of([...rows, rows[9_999]]), /earlier one: 1 or more, such as line 10052\./);
  for (const note of ["Total", ""]) {
    const said = await of([...rows.slice(0, 30), `${minute(0)},30,${note}`]);
    assert.match(said, /earlier one: 1 or more, such as line 32\./);
  }
});

Deno.test("autumn's repeated hour is not named as a repeat", async () => {
  for (const hours of ["1223", "12223", "12334"]) {
    const { said } = await read(timed([...hours].map((it) => `2025-10-26 0${it}:00`)), BERLIN);
    assert.doesNotMatch(said, /earlier one/, hours);
  }
});

Deno.test("a time without colons and an interval are refused with the form to write", async () => {
  for (const clock of ["18.00.00", "18.00", "18h00", "1800", "18", "6 PM"]) {
    const { said } = await read(timed([`14.04.2025 ${clock}`]));
    const [, right] = /with colons, as in ([^,\n]+)/.exec(said) ?? assert.fail(said);
    assert.deepEqual((await read(timed([`14.04.2025 ${right}`]))).times, [
      Date.UTC(2025, 3, 14, 18),
    ]);
  }
  for (
    const interval of [
      "14.04.2025 00:00 - 14.04.2025 00:15 (CET)",
      "14.04.2025 00:00 - 00:15",
      "14.04.2025 00:00 bis 00:15",
      "04/14/2025 12:00 AM to 12:15 AM",
      "14.04.2025 - 20.04.2025",
      "2025-04-14T00:00Z/2025-04-14T01:00Z",
    ]
  ) {
    const { said } = await read(timed([interval]));
    const [, start] = /is an interval; .* as in "(.+)"/.exec(said) ?? assert.fail(said);
    assert.deepEqual((await read(timed([start]))).times, [MOMENTS[0]]);
  }
  assert.match((await read(timed(["2025-02-30T10:00-05:00"]))).said, /is no time such as/);
});

Deno.test("a file without a header, or with nothing else, is refused with what to do", async () => {
  for (const line of [`${NOON},home/a,2.5`, "01.07.2025;12:00;2,5;7", "2.5|1751371200"]) {
    const [, header] = /no header; .* such as "(.+)"/.exec(await refusal([line, line]))!;
    const { times, docs } = await read([header, line]);
    assert.deepEqual([times, docs[0].temp], [[Date.parse(NOON)], 2.5]);
  }
  for (const lines of [["time,temp"], ["Title", "time;temp", ";", "# end"], ["Zeit,temp"]]) {
    assert.match(await refusal(lines), /a header and no rows. export it again/);
  }
});

Deno.test("totals are named in a column of their own, and among the devices of one topic", async () => {
  const apart = ["date,temp,sum", ...DAYS.map((day) => `${day},1,`), `${DAYS[0]},,2`];
  assert.match((await read(apart)).said, /earlier one: 1 or more, such as line 4\./);
  const devices = portal((day, clock) => `${day},1,meter ${clock}`);
  const of = async (rows: string[]) =>
    (await read(["date,temp,device", ...rows], HALL, "temp: REAL, device: TEXT")).said;
  assert.doesNotMatch(await of(devices), /earlier one/);
  assert.match(await of([...devices, `${DAYS[0]},6,Total`]), /one: 1 or more, such as line 8\./);
});

Deno.test("N43 a version is not taken for a time of day", async () => {
  const of = (cell: string) => ["date,temp,x", ...portal((day) => `${day},1,${cell}`)];
  assert.equal((await read(of("1.10.12"))).rows.length, 6);
  assert.match(await refusal([...of("9.15.00"), `${DAYS[1]},1,18.00.00`]), /"x" \(18.00.00\)/);
});

Deno.test("a refusal tells a time without colons from an interval", async () => {
  for (
    const [written, advice] of [
      ["2025-04-14-18.00.00", '"2025-04-14 18:00:00"'],
      ["2025-04-14_18-00-00", '"2025-04-14 18:00:00"'],
      ["14.4.2025 klo 18.00.00", '"14.4.2025 18:00:00"'],
      ["14.04.25 - 20.04.25", 'its end, as in "14.04.25"'],
      ["14.04.2025 00-01", 'its end, as in "14.04.2025 00:00"'],
      ["14.04.2025 23 - 00", 'its end, as in "14.04.2025 23:00"'],
      ["14.04.2025 18-30", "colons, as in 18:30"],
    ]
  ) {
    const { said } = await read(timed([written]));
    assert.ok(said.includes(advice), said);
  }
});
