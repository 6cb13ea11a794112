/** The parts of the page's plots that need no browser. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { axisTime, exactDuration } from "../../page/figures.ts";
import { scaleOf } from "../../page/plot/outliers.ts";
import { bucketPoint } from "../../page/plot/traces.ts";
import { csvLine } from "../../src/operations/tables/csv.ts";

const BUCKETS = 100;

const pointsOf = (readings: number[], size: number) =>
  Array.from(
    { length: BUCKETS },
    (_, i) => bucketPoint(i, readings.slice(i * size, (i + 1) * size)),
  );

const quiet = (size: number, level: number, noise: number) =>
  Array.from({ length: BUCKETS * size }, (_, i) => level + noise * Math.sin(i));

const devices = fc.record({
  size: fc.constantFrom(1, 2, 3, 6, 60),
  level: fc.integer({ min: -30, max: 30 }),
  noise: fc.constantFrom(0, 0.1, 1),
  place: fc.nat(),
});
const far = fc.constantFrom(60, 85, 2_000, 6_553.5, 1e8, 3.4e38, -60, -127, -1e8, -3.4e38);

Deno.test("any excursion of three or more readings is within the scale", async () => {
  const excursions = fc.array(far, { minLength: 3, maxLength: 20 });
  await fc.assert(
    fc.property(devices, excursions, fc.boolean(), (device, excursion, isLong) => {
      const { size, level, noise, place } = device;
      const readings = quiet(size, level, noise);
      const values = excursion.flatMap((value) => Array(isLong ? size : 1).fill(value));
      readings.splice(place % (readings.length - values.length + 1), values.length, ...values);
      const { extent } = scaleOf([{ points: pointsOf(readings, size) }]);
      assert.deepEqual(extent, { min: Math.min(...readings), max: Math.max(...readings) });
    }),
    { seed: 1, numRuns: 1_000 },
  );
});

Deno.test("a reading that is known to be lone is left off the scale, and no other", async () => {
  await fc.assert(
    fc.property(devices, far, ({ size, level, place }, wild) => {
      const readings = quiet(size, level, 1);
      readings[size + place % (readings.length - 2 * size)] = wild;
      const { extent, outliers } = scaleOf([{ points: pointsOf(readings, size) }]);
      if (size === 1 || size <= 3 && Math.abs(wild) <= 1e8) {
        assert.deepEqual(outliers[0].map(({ value }) => value), [wild]);
      }
      assert.ok(
        readings.every((each) => each === wild || each >= extent.min && each <= extent.max),
      );
    }),
    { seed: 1, numRuns: 300 },
  );
});

Deno.test("durations lose no second", () => {
  assert.deepEqual([400, 119_600, 10_745_000, 90_000_000].map(exactDuration), [
    "0.4 s",
    "2 min",
    "2 h 59 min 5 s",
    "1 d 1 h",
  ]);
});

Deno.test("an axis names a past year at every step", () => {
  const labels = [365, 30, 1, 0.25].map((days) => axisTime(+new Date(2021, 0), days * 86_400_000));
  assert.deepEqual(labels, ["2021", "Jan 2021", "Jan 1 ’21", "Jan 1 ’21"]);
});

Deno.test("a payload's quoted numbers are numbers for a spreadsheet, and other text stays text", () => {
  const cells = ["1.10", "-21.50", "007", "+4930", "-1+1"];
  const isUntyped = (column: number) => column > 0;
  assert.equal(
    csvLine(cells, "spreadsheet-semicolon", isUntyped),
    "1.10;-21,50;007;'+4930;'-1+1\r\n",
  );
  assert.equal(csvLine(cells, "spreadsheet", isUntyped), "1.10,-21.50,007,'+4930,'-1+1\r\n");
  assert.equal(csvLine(cells, "csv", isUntyped), "1.10,'-21.50,007,'+4930,'-1+1\r\n");
});
