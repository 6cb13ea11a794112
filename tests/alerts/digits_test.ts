/** The digits of a number in an alert's text and in a plot's legend. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { inLegend } from "../../page/figures.ts";
import { withFewDecimals } from "../../src/platform/text/digits.ts";

const SEEDED = { seed: 1, numRuns: 2_000 };

const readings = fc.oneof(
  fc.double({ noNaN: true, noDefaultInfinity: true }),
  fc.tuple(fc.integer(), fc.integer({ min: -14, max: 6 })).map(([n, power]) => n / 7 * 10 ** power),
);

Deno.test("a number loses the decimals beyond six significant digits, and nothing else", () => {
  fc.assert(
    fc.property(readings, (value) => {
      const short = withFewDecimals(value);
      const digits = short.toExponential().replace(/e.*|\D/g, "");
      assert.ok(Number.isInteger(short) || digits.length <= 6);
      assert.ok(Math.abs(short - value) <= Math.min(0.5, Math.abs(value) / 100_000));
    }),
    SEEDED,
  );
});

Deno.test("a shortened number is above, on or below each limit as the exact one is", () => {
  const precisions = fc.array(fc.integer({ min: 1, max: 17 }), { minLength: 1, maxLength: 2 });
  fc.assert(
    fc.property(readings, precisions, (value, digits) => {
      const limits = digits.map((each) => Number(value.toPrecision(each)));
      const sidesOf = (number: number) => limits.map((limit) => [number < limit, number > limit]);
      assert.deepEqual(sidesOf(withFewDecimals(value, limits)), sidesOf(value));
    }),
    SEEDED,
  );
});

Deno.test("a legend has the decimals of its readings, up to six significant digits", () => {
  const legends = [
    [21.5, 2, "21.50"],
    [21.444444444444443, 13, "21.4444"],
    [-0.000123456789, undefined, "-0.000123457"],
    [12_345_678.4, 1, "12,345,678"],
    [99.9999996, 7, "100"],
    [0, 13, "0"],
    [null, 2, "–"],
  ] as const;
  for (const [value, decimals, text] of legends) assert.equal(inLegend(value, decimals), text);
});
