/** Simulated years of counters, against their true use. */
import assert from "node:assert/strict";
import { Random } from "../../support/random.ts";
import { ask, oneDay, rolledUp, wrongDays } from "./answers.ts";
import { DAY, type Device, type History, HOUR, KINDS, simulate, START } from "./devices.ts";

const SEED = Number(Deno.env.get("SAGUIN_SEED") ?? 64);

/** Gives a history of each kind, for each pair of days and minutes between readings. */
function* histories(...sizes: (readonly [days: number, minutes: number])[]) {
  const random = new Random(SEED);
  for (const { device, declared } of KINDS) {
    for (const [days, minutes] of sizes) {
      const history = simulate({ ...device, minutes }, days, () => random.fraction());
      const name = `seed ${SEED}, ${days} days of ${JSON.stringify({ ...device, minutes })}`;
      yield { device, declared, history, name };
    }
  }
}

function historyOf(device: Device, days: number): History {
  const random = new Random(SEED);
  return simulate(device, days, () => random.fraction());
}

Deno.test("a year has its true days if the kind is declared", async () => {
  for (const { declared, history, name } of histories([365, 60], [120, 180], [12, 5], [8, 30])) {
    if (declared) {
      assert.deepEqual(wrongDays(history, (await ask(history, declared)).days), [], name);
    }
  }
});

Deno.test("a daily counter that reads no false value needs no declaration, and has no note", async () => {
  for (const { device, declared, history, name } of histories([365, 120])) {
    if (declared !== "increase_resetting" || device.wild) continue;
    const { days, guesses } = await ask(history, "increase");
    assert.deepEqual(wrongDays(history, days), [], name);
    // These seldom or never fall below yesterday's total, so they might be totals themselves.
    const isDoubtful = /timer|more each day|used once/.test(device.habit);
    if (!isDoubtful) assert.deepEqual([...guesses], [], name);
  }
});

Deno.test("a query for one day, or for its night and morning, judges by the days around it", async () => {
  for (const { declared, history, name } of histories([40, 60])) {
    if (declared === undefined) continue;
    for (const figure of [declared, "increase"] as const) {
      const whole = (await ask(history, figure)).days;
      for (let day = 10; day < 40; day += 3) {
        const { from, to } = oneDay(day);
        const noon = from + 12 * HOUR;
        for (const ranges of [[{ from, to }], [{ from, to: noon }, { from: noon, to }]]) {
          let use = 0;
          for (const range of ranges) use += (await ask(history, figure, range)).days[day];
          const isRight = [whole[day], history.days[day]].some((each) =>
            Math.abs(use - each) < 1e-6
          );
          assert.ok(isRight, `${figure} of day ${day} is ${use}, not ${whole[day]}: ${name}`);
        }
      }
    }
  }
});

Deno.test("rollups give the true days of a declared kind, as far as their buckets show them", async () => {
  for (const { device, declared, history, name } of histories([45, 20])) {
    for (const ms of [HOUR, DAY]) {
      const rollup = rolledUp(history, ms);
      // A wild value takes the place of a bucket's maximum, and a new meter that of its last value.
      if (declared === undefined || device.wild || device.replaced) continue;
      const wrong = wrongDays(history, (await ask(history, declared, { rollup })).days);
      // A first bucket that begins with zero does not show where a total began.
      assert.deepEqual(wrong.filter((day) => day > 0), [], `${name}, buckets of ${ms} ms`);
    }
  }
});

Deno.test("a daily rollup has the use of a meter that is a few days old", async () => {
  const history = historyOf({ habit: "inverter", total: 0, isOffAtNight: true, minutes: 30 }, 5);
  const { days } = await ask(history, "increase", { rollup: rolledUp(history, DAY) });
  assert.deepEqual(wrongDays(history, days).filter((day) => day > 0), []);
});

Deno.test("a history that is judged in parts has no seam", async () => {
  const history = historyOf({ habit: "house", total: 5_000, dropout: 5, minutes: 1 }, 70);
  for (const figure of ["increase", "increase_total"] as const) {
    assert.deepEqual(wrongDays(history, (await ask(history, figure)).days), [], figure);
  }
});

Deno.test("only zeros that are in doubt make a query read the days around its range", async () => {
  const rowsOfADay = 288;
  const daysRead = async (history: History) =>
    (await ask(history, "increase", oneDay(30))).read / rowsOfADay;
  const daily = historyOf({ habit: "house", minutes: 5 }, 60);
  const idleFrom = START + 30 * DAY + HOUR;
  const idle = {
    ...daily,
    readings: daily.readings.map(([at, value]) => [at, at < idleFrom ? value : 0] as const),
  };
  assert.ok(await daysRead(daily) < 1.2);
  assert.ok(await daysRead(idle) < 1.2);
  const nightly = historyOf(
    { habit: "inverter", total: 8_000, isOffAtNight: true, minutes: 5 },
    60,
  );
  assert.ok(await daysRead(nightly) < 4.2);
});

Deno.test("a doubt that remains ends the search at two weeks or 10,000 readings on each side", async () => {
  /** Returns how many readings beyond the queried day are read, on average for one side. */
  const readOnASide = async (perDay: number) => {
    const readings = Array.from(
      { length: 41 * perDay },
      (_, n): [number, number] => [START + n * DAY / perDay, 1_000 + n],
    );
    // No other day has a fall that could show whether this leap before a zero is wild.
    const noon = 20.5 * perDay;
    readings[noon][1] = 655_350;
    readings[noon + 1][1] = 0;
    const history = { readings, days: Array(41).fill(0) };
    return ((await ask(history, "increase", oneDay(20))).read - perDay) / 2;
  };
  const days = await readOnASide(24) / 24;
  assert.ok(days > 13 && days <= 14, `${days} days`);
  // The search reads whole spans, so its last one takes it beyond the limit.
  const readings = await readOnASide(2_400);
  assert.ok(readings >= 10_000 && readings < 12_000, `${readings} readings`);
});

Deno.test("a wild value at the restart of a seldom read counter costs no day", async () => {
  const cases = [
    [[0, 2.036, 2.043, 655_350], [0, 2.019, 2.026, 2.033]],
    [[0, 1.5, 655_350], [0, 1.5, 1.5]],
    [[0, 2.005, 655_350], [0.001, 3.187, 6.373]],
    [...Array(4).fill([0, 0.008, 1.952, 1.96, 1.968, 1.976]), [0, -1, 2.022, 2.03, 2.038, 2.046]],
  ];
  for (const days of cases as number[][][]) {
    const readings = days.flatMap((values, day) =>
      values.map((value, n) => [START + 7_000 + (day + n / values.length) * DAY, value] as const)
    );
    const { days: uses } = await ask({ readings, days: days.map(() => 0) }, "increase");
    assert.equal(uses.at(-1)!.toFixed(3), days.at(-1)!.at(-1)!.toFixed(3), `${days}`);
  }
});
