/** How the numbers of a CSV file are read. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { NumberReader } from "../../src/import/numbers.ts";
import { ImportStopped } from "../../src/import/reading.ts";
import { seeded } from "../support/random.ts";
import { HALL, NOON, read } from "./dry_run.ts";

const MARKS = { point: ".", comma: "," } as const;
const NAMES = ["point", "comma"] as const;
const SEPARATORS = ["", ".", ",", " ", "\u00a0", "\u202f", "\u2009", "'", "’"];

Deno.test("a number keeps its value with every pair of separators and up to four decimals", async () => {
  const numbers = fc.record({
    sign: fc.constantFrom("", "-", "−", "+"),
    digits: fc.stringMatching(/^[1-9]\d{9}$/),
    decimals: fc.stringMatching(/^\d{4}$/),
  });
  const pairs = NAMES.flatMap((mark) =>
    SEPARATORS.filter((it) => it !== MARKS[mark]).map((separator) => ({ mark, separator }))
  );
  const property = fc.property(numbers, ({ sign, digits, decimals }) => {
    for (const whole of ["0", ...[1, 3, 4, 6, 7, 10].map((n) => digits.slice(0, n))]) {
      for (const fraction of [0, 1, 2, 3, 4].map((n) => decimals.slice(0, n))) {
        const right = Number(`${sign.replace("−", "-")}${whole}.${fraction}`);
        for (const { mark, separator } of pairs) {
          const grouped = whole.replace(/\B(?=(\d{3})+$)/g, separator);
          const text = sign + grouped + (fraction && MARKS[mark] + fraction);
          const isAmbiguous = /^\D?[1-9]\d?\d?[.,]\d{3}$/.test(text);
          for (const flag of isAmbiguous ? [mark] : [undefined, ...NAMES]) {
            for (const usual of NAMES) {
              assert.equal(Number(new NumberReader(flag, usual).read(text, true)), right, text);
            }
          }
          if (!isAmbiguous) continue;
          // Without the flag, a file that shows its mark elsewhere is read rightly or stops.
          for (const usual of NAMES) {
            const reader = new NumberReader(undefined, usual);
            reader.learn(`${sign}15 422${MARKS[mark]}125`);
            if (fraction) assert.equal(Number(reader.read(text, true)), right, text);
            else assert.throws(() => reader.read(text, true), ImportStopped, text);
          }
        }
      }
    }
  });
  await fc.assert(property, { seed: seeded("import numbers").below(2 ** 31), numRuns: 20 });
});

Deno.test("a text with two kinds of separators between thousands is no number", () => {
  for (const text of ["1 234'567", "1,234 567", "1.234 567,5", "1'234,567.5", "1 234.567.890"]) {
    for (const flag of [undefined, ...NAMES]) {
      assert.equal(new NumberReader(flag, "point").read(text, true), undefined, text);
    }
  }
});

Deno.test("spaced thousands and exponents are read with a unit, and without a column", async () => {
  const of = async (...cells: string[]) =>
    (await read(["time;temp;x", ...cells.map((it) => `${NOON};${it}`)], HALL)).docs;
  assert.deepEqual(await of("15\u202f422,125 kWh;1 000,125", "999,125\u00a0kWh;1,234E+03"), [
    { temp: 15422.125, x: 1000.125 },
    { temp: 999.125, x: 1234 },
  ]);
  assert.deepEqual(await of("1.234e3;1,234.5e3"), [{ temp: 1234, x: 1234500 }]);
});
