/** How the headings of a CSV file are told apart. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { rounds } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { HALL, NOON, read } from "./dry_run.ts";

const AT = Date.parse(NOON);

Deno.test("each heading is a cell of its own, whatever its brackets, unit or repeats", async () => {
  const heading = fc.tuple(
    fc.constantFrom("", "From", "Yield", "Time", "temp"),
    fc.constantFrom("", " (Wh)", " [Wh]", "[W]", " (2)", " (max)"),
  ).map((parts) => parts.join("").trim()).filter((it) => it !== "" && it !== "Time");
  const files = fc.record({
    time: fc.constantFrom(
      ["From (date)", "From (time)"],
      ["From [date]", "From"],
      ["Time (date)", "Time (time)"],
      ["[date]", "[time]"],
      ["From (UTC)"],
    ),
    headings: fc.array(heading, { minLength: 1, maxLength: 6 }),
    place: fc.nat(),
    choice: fc.nat(),
  });
  const property = fc.asyncProperty(files, async ({ time, headings, place, choice }) => {
    fc.pre(!headings.includes(time[1]));
    const values = headings.map((_, i) => 100 + i);
    const before = place % (headings.length + 1);
    const lines = [
      headings.toSpliced(before, 0, ...time),
      values.map(String).toSpliced(before, 0, ...time[1] ? ["2025-07-01", "12:00"] : [NOON]),
    ].map((cells) => cells.join(","));
    const flags = [...HALL, `--time-column=${time[0]}`];

    // The advice names every heading, and --column takes the name that it gives.
    const advice = await read(lines, flags, "hum: REAL").catch((error) => error.message);
    const names = [...advice.matchAll(/"(.+?)"/g)].map(([, name]) => name);
    assert.equal(new Set(names).size, headings.length, advice);
    for (const it of headings) assert.equal(names[headings.indexOf(it)], it);
    const chosen = choice % headings.length;
    const { times, docs: [doc] } = await read(lines, [...flags, `--column=temp=${names[chosen]}`]);
    assert.deepEqual(times, [AT]);
    assert.equal(doc.temp, values[chosen]);
    assert.deepEqual(Object.values(doc).sort(), values);
  });
  await fc.assert(property, {
    seed: seeded("import headings").below(2 ** 31),
    numRuns: rounds(50, 150),
  });
});

Deno.test("a date goes with the time of day that has its brackets", async () => {
  const lines = [
    "Date (UTC),Date (local),Time (UTC),Time (local),Date,Time,temp",
    "2025-07-01,2025-07-02,23:00,01:00,2025-07-03,05:00,1",
  ];
  for (
    const [heading, time] of [
      ["Time (UTC)", "01T23"],
      ["Time (local)", "02T01"],
      ["Date (local)", "02T01"],
      ["Time", "03T05"],
      ["Date", "03T05"],
    ]
  ) {
    const { times } = await read(lines, [...HALL, `--time-column=${heading}`]);
    assert.deepEqual(times, [Date.parse(`2025-07-${time}:00Z`)], heading);
  }
  const { said } = await read(
    [`At (local),temp`, `${NOON},1`],
    [...HALL, "--time-column=At (UTC)"],
  );
  assert.match(said, /taken for "At \(UTC\)", which is missing: 1, such as "At \(local\)"/);
});

Deno.test("a date takes the time of day under its own name, wherever that is", async () => {
  const lines = [
    "From (time),From (date),To (date),Pause,To (time),temp",
    "23:00,2025-07-01,2025-07-02,00:10,01:00,1",
  ];
  for (const [heading, time] of [["From (date)", "01T23"], ["To (date)", "02T01"]]) {
    const { times } = await read(lines, [...HALL, `--time-column=${heading}`]);
    assert.deepEqual(times, [Date.parse(`2025-07-${time}:00Z`)], heading);
  }
});

Deno.test("the table's time column is filled by the time's heading, and not by its sibling", async () => {
  const columns = "start: TIMESTAMP, temp: REAL";
  const split = await read(["Start [date],Start [time],temp", "2025-07-01,12:00,1"], HALL, columns);
  assert.deepEqual(split.docs, [{ start: AT, temp: 1 }]);
  const both = ["Start (UTC),Start (local),temp", "2025-07-01 12:00,2025-07-01 14:00,1"];
  assert.deepEqual((await read(both, HALL, columns)).docs, [
    { start: AT, "Start (local)": "2025-07-01 14:00", temp: 1 },
  ]);
});

Deno.test("headings with the name of a tag stay apart", async () => {
  const rooms = ["time,room,room (old),temp", `${NOON},a,b,1`];
  await assert.rejects(read(rooms, []), /--column 'room=room'/);
  const { rows: [{ topic }], docs } = await read(rooms, ["--column=room=room"]);
  assert.deepEqual([topic, docs], ["home/a", [{ "room (old)": "b", temp: 1 }]]);
  const measured = ["time,Measurement (C),Measurement (%)", `${NOON},1,2`];
  assert.deepEqual((await read(measured, [...HALL, "--column=temp=Measurement (C)"])).docs, [
    { temp: 1, "Measurement (%)": 2 },
  ]);
  const flux = ["_time,_value,_field,at (x),at (y)", `${NOON},1,temp,a,b`];
  const tagged = await read(flux, [...HALL, "--column=site=at (x)"], "temp: REAL, site: TEXT");
  assert.deepEqual(tagged.docs, [{ site: "a", temp: 1 }]);
});

Deno.test("valid_if tests one heading, and its siblings stay in doc", async () => {
  const of = async (header: string, columns: string, ...flags: string[]) =>
    (await read([header, `${NOON},5,1,0`], [...HALL, ...flags], columns, "valid_if: {q: 1}")).docs;
  const docs = [{ temp: 5, q: 1, "q (old)": 0 }];
  assert.deepEqual(await of("time,temp,q,q (old)", "temp: REAL"), docs);
  assert.deepEqual(await of("time,temp,q (new),q (old)", "temp: REAL"), docs);
  assert.deepEqual(await of("time,temp,ok,q (old)", "temp: REAL, q: REAL", "--column=q=ok"), docs);
});

Deno.test("InfluxDB's fields that differ in brackets and share a column get a warning", async () => {
  const lines = ["m temp(C)=1 1751371200", "m temp(F)=2 1751371200"];
  assert.match((await read(lines)).said, /both fill temp: 1, .*--column 'temp=temp\(C\)'/);
  const { docs, said } = await read(lines, [...HALL, "--column=temp=temp(C)"]);
  assert.deepEqual(docs, [{ temp: 1 }, { "temp(F)": 2 }]);
  assert.doesNotMatch(said, /both fill/);
});

Deno.test("a date gets the time of day of its own name, in any order of the columns", async () => {
  for (const name of [(end, part) => `${end} ${part}`, (end, part) => `${part}_${end}`]) {
    const cells = new Map([
      [name("Start", "date"), "2025-07-01"],
      [name("Start", "time"), "23:45"],
      [name("End", "date"), "2025-07-02"],
      [name("End", "time"), "00:15"],
      ["temp", "3"],
    ]);
    const orders = fc.shuffledSubarray([...cells.keys()], { minLength: cells.size });
    const property = fc.asyncProperty(orders, async (headings) => {
      const lines = [headings.join(), headings.map((it) => cells.get(it)).join()];
      for (const [end, time] of [["Start", "01T23:45"], ["End", "02T00:15"]]) {
        const { times } = await read(lines, [...HALL, `--time-column=${name(end, "date")}`]);
        assert.deepEqual(times, [Date.parse(`2025-07-${time}Z`)]);
      }
    });
    await fc.assert(property, { seed: seeded("orders").seed, numRuns: 25 });
  }
});

Deno.test("a lone time of a date's name may be a duration, and is not its time of day", async () => {
  for (
    const [header, line, time] of [
      ["Date,temp,Time", "2025-07-01,31,15:10", "00:00"],
      ["Run date,temp,Run time", "2025-07-01,31,12:30", "00:00"],
      ["Run date,Time,Run time,temp", "2025-07-01,08:15,01:30,31", "08:15"],
    ]
  ) {
    const { times } = await read(
      [header, line],
      [...HALL, `--time-column=${header.split(",")[0]}`],
    );
    assert.deepEqual(times, [Date.parse(`2025-07-01T${time}Z`)], header);
  }
});

Deno.test("a flag can name an empty heading, as pandas writes it above its index", async () => {
  const EMPTY = ["--time-column", ""];
  await assert.rejects(read([",temp", `${NOON},3`]), /write --time-column ''/);
  await assert.rejects(read(["at,temp", `${NOON},3`], [...HALL, ...EMPTY]), /no empty heading/);
  await assert.rejects(read([], [...HALL, "--time-column"]), /needs a value/);
  for (
    const [header, line, ...flags] of [
      [",temp", `${NOON},3`, ...EMPTY],
      ["\ttemp", `${NOON}\t3`, "--time-column="],
      ['"","temp"', `${NOON},3`, "--column=time="],
      ["temp,", `3,${NOON}`, ...EMPTY],
      [",0", `${NOON},3`, ...EMPTY, "--column=temp=0"],
      [",,temp", "2025-07-01,12:00,3", ...EMPTY, ...EMPTY],
      ["time,", `${NOON},3`, "--column=temp="],
    ]
  ) {
    const { times, docs } = await read([header, line], [...HALL, ...flags]);
    assert.deepEqual([times, docs], [[AT], [{ temp: 3 }]], header);
  }
  const { rows } = await read([",time,temp", `attic,${NOON},3`], ["--column=room="]);
  assert.equal(rows[0].topic, "home/attic");
});

Deno.test("a row without a time is no further header with an empty heading", async () => {
  const lines = [",temp,mode", ",2,on", `${NOON},3,on`, ",mode,temp", "2025-07-02T12:00Z,on,4"];
  const { docs } = await read(lines, [...HALL, "--time-column="]);
  assert.deepEqual(docs.map(({ temp }) => temp), [3, 4]);
});
