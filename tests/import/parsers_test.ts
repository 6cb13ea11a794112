/** How files are read, seen through a dry run in this process. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ImportStopped } from "../../src/import/reading.ts";
import { rounds } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { BERLIN, HALL, NOON, read, timed } from "./dry_run.ts";

const HOUR = 3_600_000;

Deno.test("a dry run shows the headings, the first rows, the times and what is left out", async () => {
  const { said } = await read(
    ["Time,Room,Temp (C),rssi,_host", `${NOON},a,2.5,3,pi`, "x,a,1,,"],
    [],
  );
  assert.deepEqual(said.split("\n").slice(0, 8), [
    '"Time" gives the time.',
    '"Room" gives the topic.',
    '"_host" is not stored.',
    '"Temp (C)" gives the column temp (REAL).',
    '"rssi" stays in doc.',
    'Line 2: 2025-07-01T12:00:00.000Z home/a room="a" temp=2.5',
    'line 3 is left out: "x" is no time such as 2026-07-01T12:00:00Z',
    "Would import 1 row into t, from 2025-07-01T12:00Z to 2025-07-01T12:00Z.",
  ]);
});

Deno.test("--column fills a value, a level and the time, and displaces no cell", async () => {
  const lines = ["Zeit (a),Zeit (b),Ort (x),Außen,temp", `0,${NOON},loft,1,2`];
  const flags = ["temp=Außen", "room=Ort (x)", "time=Zeit (b)"].map((it) => `--column=${it}`);
  const { rows: [{ topic, at }], docs } = await read(lines, flags);
  assert.deepEqual([topic, at], ["home/loft", Date.parse(NOON)]);
  assert.deepEqual(docs, [{ "Zeit (a)": 0, temp: 1, "temp (file)": 2 }]);
  const point = ["m,Place=a t=1 1751371200"];
  const mapped = await read(point, ["--column=temp=t", "--column=room=Place"]);
  assert.deepEqual([mapped.rows[0].topic, mapped.docs], ["home/a", [{ temp: 1 }]]);
  await assert.rejects(read(point, ["--column=temp=x"]), /no heading "x"/);
  await assert.rejects(read(point, ["--column=tmp=t"]), /cannot fill tmp/);
  await assert.rejects(read(point, ["--column=temp"]), /must be NAME=HEADING/);
});

Deno.test("headings share a column only as spellings that take turns", async () => {
  const turns = [`${NOON},1,`, `${NOON},,2`];
  assert.deepEqual((await read(["time,Temp,temp", ...turns])).docs, [{ temp: 1 }, { temp: 2 }]);
  await assert.rejects(read(["time,temp (C),temp (F)", ...turns]), /both fill temp.*--column/);
  assert.equal((await read(["time,temp,temp (C)", `${NOON},1,1`, `${NOON},2,2`])).rows.length, 2);
  await assert.rejects(read(["time,Temp,temp", `${NOON},1,2`]), /both fill temp/);
  const { docs } = await read(["time,temp,temp", `${NOON},1,2`], [...HALL, "--column=temp=temp"]);
  assert.deepEqual(docs, [{ temp: 1, "temp (2)": 2 }]);
  assert.match((await read(["m Temp=1,temp=2 1751371200"])).said, /one is not stored: 1/);
});

Deno.test("a heading that gains a unit or other brackets keeps its column, with a remark", async () => {
  for (const first of ["temp", "Temp [C]"]) {
    const { docs, said } = await read([`time,${first}`, `${NOON},1`, "time,temp (C)", `${NOON},2`]);
    assert.deepEqual(docs, [{ temp: 1 }, { temp: 2 }]);
    assert.match(said, /headings that share temp/);
  }
  const three = ["time,temp (C),temp,temp (F)", `${NOON},1,,`, `${NOON},,2,`, `${NOON},,,3`];
  await assert.rejects(read(three), /both fill temp/);
});

Deno.test("the cells of other tables' topics do not stop an import", async () => {
  const lines = ["time,topic,Temp,temp", `${NOON},home/a,,1`, `${NOON},car,2 C,3`];
  assert.deepEqual((await read([...lines, `${NOON},car,4 F,`], [])).docs, [{ temp: 1 }]);
});

Deno.test("short lines are read, unless they look torn", async () => {
  assert.equal((await read(["entity_id,temp,last_changed,mode", `a,1,${NOON}`])).rows.length, 1);
  assert.equal((await read(["time,temp,note", `${NOON},1`, `${NOON},2`])).rows.length, 2);
  assert.match(
    (await read(["time,temp,n", `${NOON},21,1`, `${NOON},2`])).said,
    /line 3 is left out/,
  );
});

Deno.test("a unit is removed only if its whole column has it", async () => {
  const of = (...cells: string[]) => read(["time;temp", ...cells.map((it) => `${NOON};${it}`)]);
  const { docs, said } = await of("-2,5 °C", "1.021,5°C");
  assert.deepEqual(docs, [{ temp: -2.5 }, { temp: 1021.5 }]);
  assert.match(said, /without their unit: 2/);
  await assert.rejects(of(...Array(1500).fill("950 W"), "1.2 kW"), /several units \(W, kW\)/);
  assert.match((await of("950", "1.2 K")).said, /no number, kept only in doc: 1/);
});

Deno.test("dates that run steadily only in another order stop the import", async () => {
  const minutes = Array.from({ length: 1500 }, (_, i) => Date.UTC(2024, 4, 9, 0, i));
  const forms = [
    ["ymd", "$1.$2.$3"],
    ["ymd", "$1/$2/$3"],
    ["ymd", "$1-May-$3"],
    ["mdy", "$2.$3.$1"],
  ];
  for (const [order, form] of forms) {
    const lines = timed(
      minutes.map((at) => new Date(at).toISOString().replace(/20(..)-(..)-(..)/, form)),
    );
    await assert.rejects(read(lines), new RegExp(`add --date-order ${order}`));
    assert.deepEqual((await read(lines, [...HALL, `--date-order=${order}`])).times, minutes);
  }
});

Deno.test("dates such as 01.02.2025 begin with the day, unless the flag or a date rules that out", async () => {
  const days = async (dates: string, ...flags: string[]) => {
    const { times, said } = await read(timed(dates.split(" ")), [...HALL, ...flags]);
    return { said, days: times.map((at) => new Date(at).toISOString().slice(5, 10)).join(" ") };
  };
  const sheet = "01.01.2025 02.01.2025 01.02.2025 01.03.2025 01.04.2025 01.05.2025";
  const doubtful = await days(sheet);
  assert.equal(doubtful.days, "01-01 01-02 02-01 03-01 04-01 05-01");
  assert.match(doubtful.said, /also fit --date-order mdy.*01.05.2025.*read as 2025-05-01/);
  assert.match((await days("5.3.2025 5.4.2025 5.5.2025")).said, /also fit .*read as 2025-04-05/);
  const flagged = await days(sheet, "--date-order=mdy");
  assert.equal(flagged.days, "01-01 02-01 01-02 01-03 01-04 01-05");
  assert.doesNotMatch(flagged.said, /date-order/);

  const certain = await days(`${sheet} 13.05.2025`);
  assert.equal(certain.days, `${doubtful.days} 05-13`);
  assert.doesNotMatch(certain.said, /date-order/);
  const american = await days("05.11.2025 05.12.2025 05.13.2025 06.01.2025");
  assert.equal(american.days, "05-11 05-12 05-13 06-01");
  assert.match(american.said, /read month first.*05.13.2025/);
  assert.equal((await days("05.12.2025 05.13.2025", "--date-order=dmy")).days, "12-05");

  const slip = await days("01.12.2024 01.13.2024 15.01.2025 01.02.2025");
  assert.equal(slip.days, "12-01 01-15 02-01");
  assert.match(slip.said, /line 3 is left out/);
  assert.equal((await days("01.02.2025 02.30.2025 01.03.2025")).days, "02-01 03-01");
});

Deno.test("monthly, yearly and irregular readings need no flag", async () => {
  for (
    const dates of [
      "01.01.24,01.02.24,01.03.24,01.09.24,01.01.24,01.02.24",
      "01.01.24,01.01.24 00:05,01.02.24,01.02.24 00:05,01.03.24",
      "01.01.24,01.01.23,01.01.22",
      "01.01.24,03.01.24,01.03.24",
    ]
  ) assert.equal((await read(timed(dates.split(",")))).times[0], Date.UTC(2024, 0));
  assert.match((await read(timed(["24.05.09"]))).said, /also fit --date-order ymd.*2009-05-24/);
});

Deno.test("autumn's repeated hour is placed in each layout", async () => {
  const layouts = [
    [-1, 0, 1, 2],
    [-0.5, 0, 0.5, 1, 1.5, 2],
    [-0.5, 0, 1, 0.5, 1.5, 2],
    [-1, -1, 0, 0, 1, 1, 2, 2],
    [-0.5, 0, 0.25, 0.25, 0.5, 1, 1.5, 2],
    [-0.25, 0, 0, 0.25, 0.75, 1, 1.25, 2],
    [-2, -1, 0, 0.5, 1.5, 2, 3],
    [-2, -1, 0, 1, 1.5, 2, 3],
    [-1, 0, 1, 2, -1, 0, 1, 2],
  ];
  const formatted = 'temp: REAL, time: {type: TIMESTAMP, format: "%Y-%m-%d %H:%M:%S"}';
  for (const hours of layouts.flatMap((it) => [it, it.toReversed()])) {
    const moments = hours.map((hour) => Date.UTC(2025, 9, 26) + hour * HOUR);
    const local = moments.map((at) =>
      new Date(at).toLocaleString("sv", { timeZone: "Europe/Berlin" })
    );
    for (const columns of [undefined, formatted]) {
      const { times, said } = await read(timed(local), BERLIN, columns);
      assert.deepEqual(times, moments, `${hours}`);
      assert.match(said, /occur twice/);
    }
  }
  assert.match((await read(timed(["2025-03-30 02:30"]), BERLIN)).said, /skips in spring/);
});

Deno.test("times that the order cannot place in the repeated hour are named", async () => {
  for (const clocks of ["03:00 02:00 01:00", "01:00 02:00 02:00:02 03:00"]) {
    const lines = timed(clocks.split(" ").map((it) => `2025-10-26 ${it}`));
    const { times, said } = await read(lines, BERLIN);
    assert.equal(times[1], Date.UTC(2025, 9, 26));
    assert.match(said, /may be an hour off: \d, such as "2025-10-26 02:00"/);
  }
});

Deno.test("rows that share a topic, a device and a time get a warning", async () => {
  const warning = /time of an earlier one: 1 or more, such as line 3/;
  assert.match((await read(["Date,Hour,temp", "2025-06-01,1,1", "2025-06-01,2,2"])).said, warning);
  const series = ["Series,Time,temp", `a,${NOON},1`, `b,${NOON},2`];
  assert.match((await read(series)).said, warning);
  const apart = [
    await read(series, ["--topic=home/{series}"]),
    await read(series, HALL, "series: TEXT, temp: REAL"),
    await read(["m temp=1 1751371200", "m hum=1 1751371200"]),
  ];
  for (const { said } of apart) assert.doesNotMatch(said, warning);
});

Deno.test("a column of AM and PM, and UTC in a heading, are not ignored in silence", async () => {
  assert.match((await read(["Date,Time,x,temp", "2025-06-01,1:00,PM,1"])).said, /AM or PM.*: 1/);
  const lines = ["Time (UTC),temp", "2025-06-01 10:00,1"];
  assert.match((await read(lines, BERLIN)).said, /say UTC/);
  assert.doesNotMatch((await read(lines)).said, /say UTC/);
});

Deno.test("--date-order ymd reads a date and an hour in ten digits", async () => {
  const lines = timed(["2020010113", "1751371200"]);
  assert.match((await read(lines)).said, /line 2 is left out.*--date-order ymd/);
  const { times } = await read(lines, [...HALL, "--date-order=ymd"]);
  assert.deepEqual(times, [Date.UTC(2020, 0, 1, 13), Date.parse(NOON)]);
});

Deno.test("--column takes the names in InfluxDB's _field", async () => {
  const part = ["#datatype,dateTime:RFC3339,double,string", ",_time,_value,_field", `,${NOON},1,a`];
  const of = (name: string) => read([...part, ...part], [...HALL, `--column=temp=${name}`]);
  await assert.rejects(of("_value"), /a name from "_field"/);
  await assert.rejects(of("x"), /it has "_time", "a"$/);
  assert.deepEqual((await of("a")).docs[0], { temp: 1 });
});

Deno.test("values without the field that names their device get a warning", async () => {
  for (const columns of ["id: INTEGER, temp: REAL", "temp: REAL"]) {
    const parted = await read(["m id=7 1751371200", "m temp=1 1751371200"], HALL, columns);
    assert.match(parted.said, /the id that names their device: 1,/);
    assert.doesNotMatch((await read(["m id=7,temp=1 1751371200"], HALL, columns)).said, /device/);
  }
});

Deno.test("a time column gets the time in its format, with the month's name", async () => {
  const columns = 'temp: REAL, ts: {type: TIMESTAMP, format: "%d %b %Y %H:%M", time_zone: UTC}';
  const { docs } = await read(timed(["2025-01-31", NOON, "2025-12-02"]), HALL, columns);
  assert.deepEqual(docs.map(({ ts }) => ts.slice(0, 11)), [
    "31 JAN 2025",
    "01 JUL 2025",
    "02 DEC 2025",
  ]);
});

Deno.test("every cell of a generated file is stored or reported", async () => {
  const heading = fc.constantFrom(
    ..."temp,Temp,temp (F),air,air_t,note,x,x [2],,_host,tags,_value".split(","),
  );
  const cell = fc.constantFrom("N", "N", "N", "N.5", "", "N W", "N kW", "aN", '"a;N,b"');
  const files = fc.record({
    headings: fc.array(heading, { maxLength: 4 }),
    lines: fc.array(fc.array(cell, { minLength: 5, maxLength: 5 }), { minLength: 1, maxLength: 5 }),
    extra: fc.array(fc.constantFrom(0, 0, 0, -1, 1), { minLength: 5, maxLength: 5 }),
    delimiter: fc.constantFrom(",", ";", "\t"),
    flags: fc.constantFrom(HALL, [...HALL, "--column=temp=hum"]),
  });
  const numberAt = (line: number, cell: number) => `77${line}${cell}`;
  let imported = 0;
  const property = fc.asyncProperty(files, async ({ headings, lines, extra, delimiter, flags }) => {
    const names = ["hum", ...headings];
    const table = lines.map((cells, n) =>
      cells.slice(0, names.length + extra[n]).map((it, i) => it.replace("N", numberAt(n, i)))
    );
    const text = [["time", ...names], ...table.map((cells, n) => [1751371200 + n, ...cells])];
    const columns = "hum: REAL, temp: REAL, air.t: REAL, note: TEXT";
    const result = await read(text.map((it) => it.join(delimiter)), [...flags], columns).catch(
      (error) => {
        if (!(error instanceof ImportStopped)) throw error;
        assert.match(error.message, /would both fill|several units/);
      },
    );
    if (!result) return;
    imported++;
    const { rows, said } = result;
    const unusedTags = /^Tags .*/m.exec(said)?.[0] ?? "";
    let missing = 0;
    for (const [n, cells] of table.entries()) {
      const row = rows.find(({ at }) => at === (1751371200 + n) * 1000);
      assert.equal(said.includes(`line ${n + 2} is left out`), row === undefined, said);
      missing += cells.filter((cell, i) =>
        row && cell && !row.doc.includes(numberAt(n, i)) &&
        !(names[i] && unusedTags.includes(names[i].replace("_", "")))
      ).length;
    }
    const counts = [...said.matchAll(/not stored: (\d+)/g)].map(([, count]) => Number(count));
    assert.ok(missing <= counts.reduce((sum, count) => sum + count, 0), said);
  });
  await fc.assert(property, {
    seed: seeded("import cells").below(2 ** 31),
    numRuns: rounds(160, 300),
  });
  assert.ok(imported > 100, `only ${imported} files were imported`);
});
