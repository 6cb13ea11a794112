/** An import reads times as the table's column says, and otherwise as its flags and the file do. */
import assert from "node:assert/strict";
import { HALL, read, timed } from "./dry_run.ts";

const TOPIC = ["--topic=home/hall"];

async function timesOf(written: string[], options: string, flags = TOPIC): Promise<string[]> {
  const { times } = await read(
    timed(written),
    flags,
    `temp: REAL, time: {type: TIMESTAMP, ${options}}`,
  );
  return times.map((at) => new Date(at).toISOString().replace(":00.000Z", ""));
}

Deno.test("a column's format outranks the guess that a dotted date begins with its day", async () => {
  const written = ["01.02.2025 10:00", "01.03.2025 10:00"];
  assert.deepEqual(
    await timesOf(written, 'format: "%m.%d.%Y %H:%M", time_zone: UTC'),
    ["2025-01-02T10:00", "2025-01-03T10:00"],
  );
  assert.deepEqual(
    await timesOf(written, "time_zone: UTC"),
    ["2025-02-01T10:00", "2025-03-01T10:00"],
  );
});

Deno.test("a column's format settles a date that would need --date-order", async () => {
  const written = ["01/02/2025 10:00"];
  await assert.rejects(timesOf(written, "time_zone: UTC"), /add --date-order/);
  assert.deepEqual(await timesOf(written, 'format: "%d/%m/%Y %H:%M"', HALL), ["2025-02-01T10:00"]);
});

Deno.test("a column's format reads digits that would pass for a Unix time", async () => {
  assert.deepEqual(await timesOf(["2507011200"], 'format: "%y%m%d%H%M"', HALL), [
    "2025-07-01T12:00",
  ]);
});

Deno.test("a formatted time takes its zone from the line, else from the flag, else from the column", async () => {
  const options = 'format: "%m.%d.%Y %H:%M:%S", time_zone: Asia/Tokyo';
  const noon = "07.01.2025 12:00:00";
  assert.deepEqual(await timesOf([`${noon}+02:00`], options, HALL), ["2025-07-01T10:00"]);
  assert.deepEqual(await timesOf([noon], options, HALL), ["2025-07-01T12:00"]);
  assert.deepEqual(await timesOf([noon], options), ["2025-07-01T03:00"]);
});

Deno.test("a time that does not fit the column's format is read like any other", async () => {
  assert.deepEqual(
    await timesOf(["2025-07-01T12:00:00Z"], 'format: "%d.%m.%Y %H:%M"'),
    ["2025-07-01T12:00"],
  );
});

Deno.test("a column's unit is that of a bare number, which otherwise has the unit that fits", async () => {
  const seconds = Date.UTC(2025, 6, 1, 12) / 1_000;
  const ticks = (BigInt(seconds) + 62_135_596_800n) * 10_000_000n;
  assert.deepEqual(await timesOf([`${ticks}`], "unit: ticks"), ["2025-07-01T12:00"]);
  for (const zeros of ["", "000", "000000", "000000000"]) {
    assert.deepEqual(await timesOf([seconds + zeros], "time_zone: UTC"), ["2025-07-01T12:00"]);
  }
});

Deno.test("twelve o'clock AM is midnight, and twelve o'clock PM is noon", async () => {
  const written = ["12:30 AM", "1:30 AM", "12:30 PM", "1:30 PM"].map((at) => `2025-07-01 ${at}`);
  assert.deepEqual(
    await timesOf(written, "time_zone: UTC"),
    ["00:30", "01:30", "12:30", "13:30"].map((at) => `2025-07-01T${at}`),
  );
});

Deno.test("autumn's repeated hour follows the order of the lines, also in a file that runs backwards", async () => {
  const written = ["01:30", "02:00", "02:30", "02:00", "02:30", "03:00"]
    .map((at) => `2025-10-26 ${at}`);
  const right = ["25T23:30", "26T00:00", "26T00:30", "26T01:00", "26T01:30", "26T02:00"]
    .map((at) => `2025-10-${at}`);
  assert.deepEqual(await timesOf(written, "time_zone: Europe/Berlin"), right);
  assert.deepEqual(
    await timesOf(written.toReversed(), "time_zone: Europe/Berlin"),
    right.toReversed(),
  );
});

Deno.test("an hour that spring skips is read as winter time", async () => {
  assert.deepEqual(await timesOf(["2025-03-30 02:30"], "time_zone: Europe/Berlin"), [
    "2025-03-30T01:30",
  ]);
});
