/** Keeps the guesses from getting worse than in 0.5.0. `wrong_days.ts` compares more histories. */
import assert from "node:assert/strict";
import { Random } from "../../support/random.ts";
import { ask, rolledUp, wrongDays } from "./answers.ts";
import { DAY, HOUR, KINDS, simulate } from "./devices.ts";

/** Returns the wrong days of each kind. A size has days, minutes between readings and a rollup's bucket. */
async function wrongByKind(...sizes: number[][]): Promise<number[]> {
  const random = new Random(64);
  const wrong = KINDS.map(() => 0);
  for (const [kind, { device }] of KINDS.entries()) {
    for (const [days, minutes, bucketMs] of sizes) {
      const history = simulate({ ...device, minutes }, days, () => random.fraction());
      const rollup = bucketMs ? rolledUp(history, bucketMs) : undefined;
      wrong[kind] += wrongDays(history, (await ask(history, "increase", { rollup })).days).length;
    }
  }
  return wrong;
}

/** @param released the wrong days of 0.5.0 in the same histories, by the places of the kinds that had any */
function assertNoWorse(wrong: readonly number[], released: Record<number, number>): void {
  assert.deepEqual(KINDS.filter((_, kind) => wrong[kind] > (released[kind] ?? 0)), [], `${wrong}`);
}

Deno.test("no kind that is read hourly or oftener has more wrong days than in 0.5.0", async () => {
  const wrong = await wrongByKind([365, 60], [12, 5], [8, 30]);
  assertNoWorse(wrong, { 6: 12, 19: 3, 26: 1, 29: 12, 30: 13, 31: 12, 32: 45 });
});

Deno.test("no kind has more wrong days from rollups than in 0.5.0", async () => {
  const wrong = await wrongByKind([45, 20, HOUR], [45, 20, DAY]);
  assertNoWorse(wrong, {
    2: 44,
    4: 4,
    6: 44,
    7: 44,
    8: 3,
    9: 41,
    11: 22,
    14: 3,
    15: 7,
    16: 25,
    22: 1,
    23: 1,
    24: 1,
    25: 5,
    26: 2,
    29: 1,
    30: 9,
    31: 2,
    32: 28,
  });
});

Deno.test("counters that are read seldom have no more wrong days together than in 0.5.0", async () => {
  const sizes = [6, 7, 10, 12, 18, 24].flatMap((hours) =>
    [4, 8, 90].map((days) => [days, 60 * hours])
  );
  const wrong = (await wrongByKind(...sizes)).reduce((a, b) => a + b);
  assert.ok(wrong <= 4_371, `${wrong} days`);
});
