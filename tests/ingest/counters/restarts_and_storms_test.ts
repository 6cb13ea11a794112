/** Values on the way down to a restart, storms, and the readings that only look like them. */
import assert from "node:assert/strict";
import { INCREASES } from "../../../src/ingest/queries/counters/kinds.ts";
import { Random } from "../../support/random.ts";
import { ask, differ, oneDay, rolledUp, wrongDays } from "./answers.ts";
import { DAY, type History, HOUR, MISLEADING, simulate, START } from "./devices.ts";

function hourly(days: number, valueAt: (day: number, hour: number) => number): History {
  const readings = Array.from(
    { length: 24 * days },
    (_, n) => [START + 7_000 + n * HOUR, valueAt(Math.floor(n / 24), n % 24)] as const,
  );
  return { readings, days: Array(days).fill(0) };
}

const yieldAt = (hour: number) => 100 * Math.min(12, Math.max(0, hour - 6));

Deno.test("averaging loggers, rain and single draws have their true days, in any range", async () => {
  const random = new Random(91);
  for (const device of MISLEADING.filter((each) => !("dropout" in each))) {
    const name = JSON.stringify(device);
    const history = simulate({ ...device, minutes: 30 }, 30, () => random.fraction());
    const figures = "habit" in device ? INCREASES.slice(0, 2) : ["increase_resetting" as const];
    for (const figure of figures) {
      for (const rollup of [undefined, rolledUp(history, HOUR)]) {
        const { days } = await ask(history, figure, { rollup });
        assert.deepEqual(wrongDays(history, days), [], `${figure} of ${name}`);
      }
      for (const [day, use] of history.days.entries()) {
        const { days } = await ask(history, figure, oneDay(day));
        assert.ok(!differ(days[day], use), `${figure} of day ${day} of ${name}`);
      }
    }
  }
});

Deno.test("two falls are one restart only within an hour, and at the time of the daily one", async () => {
  const useOf = async (changed: Record<number, number>) => {
    const history = hourly(
      9,
      (day, hour) => (day === 5 ? changed[hour] : undefined) ?? yieldAt(hour),
    );
    const { days, guesses } = await ask(history, "increase_resetting", oneDay(5));
    return [days[5], ...guesses];
  };
  assert.deepEqual(await useOf({ 0: 150 }), [1_200, "double fall"]);
  assert.deepEqual(await useOf({ 0: 150, 1: 150 }), [1_350]);
  assert.deepEqual(await useOf({ 20: 150, 21: 0, 22: 0, 23: 0 }), [1_350]);
});

Deno.test("an averaged inverter may restart at dusk on some days, and at midnight on others", async () => {
  const history = hourly(20, (day, hour) => {
    if (day % 2 === 1 && hour >= 19) return hour === 19 ? 450 : 0;
    return day % 2 === 1 && hour === 0 ? 150 : yieldAt(hour);
  });
  assert.deepEqual((await ask(history, "increase")).days, Array(20).fill(1_200));
});

Deno.test("draws at the same hour of each day count, and so do yields that are read once a day", async () => {
  const draws = hourly(9, (_, hour) => [50, 30][hour - 7] ?? 0);
  const yields = [0, 50, 30, 0, 60, 40, 20, 0, 50, 30, 0];
  const readings = yields.map((value, day) => [START + day * DAY + 23 * HOUR, value] as const);
  assert.deepEqual((await ask(draws, "increase_resetting")).days, Array(9).fill(80));
  assert.deepEqual((await ask({ readings, days: yields }, "increase_resetting")).days, yields);
});

Deno.test("a query for one day of an averaging logger or of draws reads at most four days", async () => {
  const history = hourly(40, (_, hour) => hour === 0 ? 150 : yieldAt(hour));
  const draws = hourly(40, (day, hour) => [50, 30][hour - 7 - day % 9] ?? 0);
  for (const each of [history, draws]) {
    const { read } = await ask(each, "increase_resetting", oneDay(20));
    assert.ok(read <= 96, `${read} readings`);
  }
});

Deno.test("two restarts show the time of a counter that climbs all day", async () => {
  const history = hourly(3, (day, hour) => day > 0 && hour === 0 ? 150 : yieldAt(hour));
  assert.deepEqual((await ask(history, "increase")).days, Array(3).fill(1_200));
});

Deno.test("a timer's draws count, also if one lasts for hours or stays until the next", async () => {
  const lasting = hourly(9, (_, hour) => [50, 50, 50, 30][hour - 6] ?? 0);
  for (const figure of INCREASES.slice(0, 2)) {
    assert.deepEqual((await ask(lasting, figure)).days, Array(9).fill(80), figure);
  }
  const staying = hourly(9, (_, hour) => [50, 30][hour - 7] ?? 20);
  assert.deepEqual((await ask(staying, "increase_resetting")).days, Array(9).fill(80));
});

Deno.test("the hours between a morning's draw and an evening's are no dropout", async () => {
  const mornings = [10, 10, 30, 10, 10, 10];
  const history = hourly(6, (day, hour) => hour === 7 ? mornings[day] : hour === 17 ? 55 : 0);
  assert.deepEqual((await ask(history, "increase")).days, mornings.map((use) => use + 55));
});

Deno.test("two wild values that rise are no storm", async () => {
  for (const [from, ...wild] of [[2, 65_534, 65_535], [22, 32_767, 65_535], [12, 40_000, 52_000]]) {
    const history = hourly(9, (day, hour) => day === 5 && wild[hour - from] || yieldAt(hour));
    for (const range of [{}, oneDay(5)]) {
      const { days, guesses } = await ask(history, "increase_resetting", range);
      assert.deepEqual([days[5], ...guesses], [1_200, "outlier"], `${wild}`);
    }
  }
});

Deno.test("a storm counts if the rain goes on after midnight", async () => {
  const history = hourly(
    9,
    (day, hour) => day === 5 && [24, 30, 31][hour - 21] || (day === 6 ? 2 : Math.min(2, hour)),
  );
  assert.equal((await ask(history, "increase_resetting")).days[5], 31);
});

Deno.test("rising readings count up to 100 times the usual, and a lone or repeated one up to 10", async () => {
  const evenings = [
    [[24, 30, 31], 31],
    [[0, 24, 30], 30],
    [[0, 5, 60], 60],
    [[24, 24, 30], 30],
    [[24, 65_535, 31], 31],
    [[150, 180, 200], 200],
    [[0, 0, 20], 20],
    [[201, 202, 203], 0],
    [[0, 0, 24], 0],
    [[24, 24, 24], 0],
    [[0, 24, 65_535], 0],
  ] as const;
  for (const [evening, use] of evenings) {
    // The days next to the storm have only drizzle, and the others 2 mm.
    const history = hourly(13, (day, hour) => {
      if (day === 6) return evening[hour - 21] ?? 0;
      return Math.min(4, Math.max(0, hour - 7)) / (Math.abs(day - 6) === 1 ? 32 : 2);
    });
    for (const range of [{}, oneDay(6)]) {
      const { days } = await ask(history, "increase_resetting", range);
      assert.equal(days[6], use, `${evening} in ${JSON.stringify(range)}`);
    }
  }
});

Deno.test("an answer says that it took a leap for a storm, and other days' answers do not", async () => {
  const history = hourly(
    9,
    (day, hour) => day === 5 && [24, 30, 31][hour - 21] || Math.min(2, hour),
  );
  for (const [day, ...expected] of [[5, 31, "storm"], [4, 2]] as const) {
    const { days, guesses } = await ask(history, "increase_resetting", oneDay(day));
    assert.deepEqual([days[day], ...guesses], expected);
  }
});
