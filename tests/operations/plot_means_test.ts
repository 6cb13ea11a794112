import assert from "node:assert/strict";
import { withMeanOverTime } from "../../page/plot/mean_over_time.ts";
import { bucketPoint } from "../../page/plot/traces.ts";
import { DAY, directMean, HOUR, MINUTE, PLUGS, plugsOn, T0 } from "../ingest/means.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";

const END = T0 + 14 * DAY;

const steps = (from, to, step, valueOf) =>
  Array.from({ length: Math.ceil((to - from) / step) }, (_, i) => [from + i * step, valueOf(i)]);

/** It reports seldom while it heats, often while its drum turns, and not at all when it is done. */
const cycle = (at, standby) => [
  ...steps(at, at + 30 * MINUTE, 5 * MINUTE, (i) => 2_000 + i),
  ...steps(at + 30 * MINUTE, at + 2 * HOUR, 20_000, (i) => 40 + i % 7 * 20),
  [at + 2 * HOUR, standby],
];
const cycles = (days, standby) =>
  days.flatMap((day) => cycle(T0 + day * DAY + 417 * MINUTE, standby));

const HEALTHY = {
  washer: cycles([-1, 0, 1, 1.3, 2, 4, 5, 7, 8, 8.6, 10, 12, 13], 0),
  dishwasher: cycles([-4, 5, 9.5], 0.8),
  "dishwasher whose standby flickers": [-4, 5, 9.5].flatMap((day) => [
    ...cycles([day], 5),
    ...steps(
      T0 + day * DAY + 9 * HOUR,
      T0 + day * DAY + 12 * HOUR,
      20_000,
      (i) => 5 + i % 2 / 10,
    ),
  ]),
  "solar inverter": steps(T0 - DAY, END, DAY, () => 0).flatMap(([at]) => [
    ...steps(at + 4 * HOUR, at + 21 * HOUR, 5 * MINUTE, (i) => 4_000 * Math.sin(i / 65) ** 2),
    [at + 21 * HOUR, 0],
  ]),
  // It reports only when it starts or stops, and runs for up to five hours.
  pump: steps(T0 - HOUR, END - 5 * HOUR, 11 * HOUR, (i) => (1 + i % 5) * HOUR)
    .flatMap(([at, ms]) => [[at, 750], [at + ms, 0]]),
  // Its standby is far from zero.
  television: steps(T0 - 10 * HOUR, END - 3 * HOUR, DAY, () => 0).flatMap(([at]) => [
    ...steps(at, at + 3 * HOUR, MINUTE, (i) => 111 + i % 19),
    [at + 3 * HOUR, 15],
  ]),
  // It reports often while its power changes, and not in the two or three hours of full power.
  heater: steps(T0 - 7 * HOUR, END - 4 * HOUR, DAY, (i) => (2 + i % 2) * HOUR).flatMap((
    [at, ms],
  ) => [
    ...steps(at, at + 200_000, 10_000, (i) => 100 * (i + 1)),
    [at + ms, 0],
  ]),
};

Deno.test("a plot's mean over time", async (t) => {
  await using house = await openProvider({ ingest: [PLUGS] });
  const plugs = plugsOn(house.provider, END);
  async function* plotted(name, history) {
    await plugs.add(name, history);
    await plugs.rollUp();
    const [at, last] = history.findLast(([at]) => at < T0);
    const figures = ["count", "min", "max", "last", "held", "first_at", "last_at"];
    for (
      const [source, every, bucketMs] of [
        ["plugs", "15m", HOUR / 4],
        ["hourly", "1h", HOUR],
        ["hourly", "1d", DAY],
      ]
    ) {
      const { rows } = await plugs.ask(source, name, { every, figures, from: T0 });
      const points = rows.map(([at, count, min, max, last, value, firstAt, lastAt]) => (
        { at, start: at, count, min, max, last, value, firstAt, lastAt }
      ));
      const options = { bucketMs, before: { at, last } };
      yield { bucketMs, ...withMeanOverTime({ points }, { from: T0, to: END }, options) };
    }
  }
  const assertNear = (found, right, share) =>
    assert.ok(Math.abs(found - right) <= share * right, `${found} for ${right}`);

  for (const [name, history] of Object.entries(HEALTHY)) {
    await t.step(`is right for a ${name}, in the legend and in the line`, async () => {
      for await (const { totals, points, bucketMs } of plotted(name, history)) {
        assert.equal(totals.gapMs, 0);
        assertNear(totals.avg, directMean(history, T0, END), 0.001);
        for (const { at, value } of bucketMs < HOUR ? [] : points) {
          assertNear(value, directMean(history, at, at + bucketMs), 0.001);
        }
      }
    });
  }

  for (const [name, backAt] of [["for good", END], ["for three days", T0 + 11 * DAY]]) {
    await t.step(`leaves out a plug that died at its peak ${name}`, async () => {
      const diedAt = T0 + 8 * DAY + 430 * MINUTE;
      const history = [
        ...HEALTHY.washer.filter(([at]) => at <= diedAt),
        ...backAt < END ? [[backAt, 0], ...HEALTHY.washer.filter(([at]) => at > backAt)] : [],
      ];
      const alive = [[T0, diedAt], [backAt, END]].filter(([from, to]) => from < to);
      const area = alive.reduce(
        (sum, [from, to]) => sum + directMean(history, from, to) * (to - from),
        0,
      );
      for await (const { totals } of plotted(name, history)) {
        assertNear(totals.avg, area / (END - T0 - (backAt - diedAt)), 0.15);
      }
    });
  }
});

Deno.test("a wrong clock adds no time to a plot's mean, nor does a time without a number", () => {
  const meanOf = (history, gaps = []) => {
    const points = history.map(([at, value]) => bucketPoint(at, [value]));
    return withMeanOverTime({ points, gaps }, { from: -Infinity, to: T0 + HOUR }).totals.avg;
  };
  const hour = [[T0, 100], [T0 + HOUR / 2, 0]];
  assert.equal(meanOf([[12_000, 0], ...hour, [T0 + 300 * DAY, 7]]), 50);
  assert.equal(meanOf(hour, [{ from: T0 + 40 * MINUTE, to: Infinity }]), 75);
});

function overTime(history, to, before?) {
  const points = history.map(([at, value]) => bucketPoint(at, [value]));
  return withMeanOverTime({ points }, { from: T0, to }, { bucketMs: MINUTE, before });
}

Deno.test("a silence at full load is a gap", async (t) => {
  await t.step("if a plug that reports every five minutes dies", () => {
    const history = steps(T0, T0 + 4 * DAY, 5 * MINUTE, (i) => i % 12 < 4 ? 90 : 2);
    const { avg, gapMs } = overTime([...history, [T0 + 4 * DAY, 1_800]], T0 + 7 * DAY).totals;
    assert.equal(avg.toFixed(1), "32.9");
    assert.equal(gapMs, 3 * DAY - 5 * MINUTE);
  });

  const shift = (at) => steps(at, at + 8 * HOUR, MINUTE, (i) => i === 0 ? 0 : 2_000);
  await t.step("if the main switch is turned off each evening", () => {
    const history = [0, 1, 2, 3].flatMap((day) => shift(T0 + day * DAY));
    assert.equal(overTime(history, T0 + 4 * DAY).totals.gapMs, 4 * 16 * HOUR);
  });

  await t.step("if the power is cut once", () => {
    const history = [...shift(T0), ...shift(T0 + 11 * HOUR)];
    assert.equal(overTime(history, T0 + 19 * HOUR).totals.gapMs, 3 * HOUR);
  });
});

Deno.test("a line stays level", async (t) => {
  await t.step("for a timer, from the start of the range to its end", () => {
    const history = steps(T0 + 2 * HOUR, T0 + DAY, 6 * HOUR, (i) => i % 2 ? 0 : 2_000);
    const { opening, points } = overTime(history, T0 + DAY, { at: T0 - 4 * HOUR, last: 0 });
    assert.deepEqual(opening, { raw: 0, from: T0, to: T0 + 2 * HOUR - MINUTE });
    const ends = [...history.slice(1).map(([at]) => at - MINUTE), T0 + DAY];
    assert.deepEqual(points.map(({ heldUntil }) => heldUntil), ends);
  });

  await t.step(
    "but not for a thermometer, although it repeats, loses messages and has outages",
    () => {
      const history = steps(T0 + 5 * MINUTE, T0 + DAY, 10 * MINUTE, (i) => 20 + i % 5 / 10)
        .filter((_, i) => i % 4 !== 3 && i % 50 < 35).flatMap((
          [at, value],
        ) => [[at, value], [at + 300, value]]);
      const { opening, points } = overTime(history, T0 + DAY, { at: T0 - 5 * MINUTE, last: 20 });
      assert.equal(opening, undefined);
      assert.deepEqual(points.filter(({ heldUntil }) => heldUntil), []);
    },
  );
});

Deno.test("a value at zero does not outweigh the others", async (t) => {
  await t.step("of a sensor that sends in bursts", () => {
    const history = steps(T0, T0 + 3 * DAY, 3 * HOUR, (i) => i % 4 ? 8 : 0)
      .flatMap(([at, value]) => steps(at, at + 20_000, 1_000, () => value));
    assert.equal(overTime(history, T0 + 3 * DAY).totals.avg.toFixed(1), "6.0");
  });

  await t.step("of a thermometer that has died near zero", () => {
    const history = steps(T0, T0 + DAY, 10 * MINUTE, (i) => 19.7 - i * 19.4 / 143);
    assert.equal(overTime(history, T0 + 6 * DAY).totals.avg.toFixed(1), "10.0");
  });

  await t.step("of a lone reading", () => {
    const before = { at: T0 - 13 * DAY, last: 0 };
    assert.equal(overTime([[T0 + DAY, 21.5]], T0 + 7 * DAY, before).totals.avg, 21.5);
  });
});

Deno.test("a line shows a sampled sensor's few readings as they are", () => {
  const points = steps(T0, T0 + 7 * DAY, 4 * HOUR, (i) => 10 + i % 7 * 10).map(([at, value]) => (
    { ...bucketPoint(at, [value]), firstAt: at + 50 * MINUTE, lastAt: at + 50 * MINUTE }
  ));
  const shown = withMeanOverTime({ points }, { from: T0, to: T0 + 7 * DAY }, { bucketMs: HOUR });
  assert.deepEqual(shown.points.map(({ value }) => value), points.map(({ value }) => value));
});

Deno.test("a plug rests at a low standby after its only run, and at zero after a long low load", () => {
  const once = [...steps(T0, T0 + HOUR, MINUTE, () => 2_000), [T0 + HOUR, 5]];
  assert.equal(overTime(once, T0 + 5 * DAY).totals.gapMs, 0);
  const daily = steps(T0, T0 + 5 * DAY, DAY, () => 0).flatMap(([at]) => [
    ...steps(at, at + HOUR, MINUTE, () => 1_000),
    [at + HOUR, 60],
    [at + 9 * HOUR, 0],
  ]);
  assert.equal(overTime(daily, T0 + 5 * DAY).totals.avg.toFixed(0), "62");
});

/** Is like `overTime`, with several readings in a bucket. */
function inBuckets(history, to, bucketMs) {
  const groups = Map.groupBy(history, ([at]) => at - (at - T0) % bucketMs);
  const points = Array.from(groups, ([at, own]) => ({
    ...bucketPoint(at, own.map(([, value]) => value)),
    firstAt: own[0][0],
    lastAt: own.at(-1)[0],
  }));
  return withMeanOverTime({ points }, { from: T0, to }, { bucketMs });
}

const SAMPLED = {
  "a meter at its base load": [MINUTE, (i) => i % 1_440 > 1_430 ? 21_000 : 180 + i % 7],
  "a room with one wild reading": [10 * MINUTE, (i) => i === 100 ? 3_276.7 : 21 + i % 9 / 10],
  "a fridge with one failed reading": [10 * MINUTE, (i) => i === 100 ? -127 : 1.2 + i % 20 / 5],
  "a thermometer near zero": [10 * MINUTE, (i) => 6.1 - 6 * Math.cos((i - 420) / 23)],
  "an anemometer in a calm": [10 * MINUTE, (i) => (i + 12) % 60 < 13 ? 0 : 2 + i % 7],
  "a pump that mostly runs": [5 * MINUTE, (i) => i % 60 < 15 ? 0 : 740 + i % 9],
  "a grid meter": [5 * MINUTE, (i) => 25 + 3_000 * Math.sin((i - 840) / 46)],
  "a plug that is asked while it is off": [5 * MINUTE, (i) => i % 288 > 260 ? 2_000 : 0],
};

for (const [name, [step, valueOf]] of Object.entries(SAMPLED)) {
  Deno.test(`a dead sensor's line ends: ${name}`, () => {
    const history = steps(T0, T0 + 420 * 10 * MINUTE + 1, step, valueOf);
    const hasOutage = !name.includes("fridge");
    const withOutage = history.filter(([at]) => at < T0 + 30 * HOUR || at > T0 + 34 * HOUR);
    for (const each of hasOutage ? [history, withOutage] : [history]) {
      for (const bucketMs of [15 * MINUTE, HOUR]) {
        const { totals, points } = inBuckets(each, T0 + 7 * DAY, bucketMs);
        assert(totals.gapMs > 4 * DAY, `${totals.gapMs} in buckets of ${bucketMs}`);
        assert.equal(points.at(-1).heldUntil, undefined);
      }
    }
  });
}

Deno.test("a calm moment in each burst does not make an anemometer rest", () => {
  const history = steps(T0, T0 + 7 * DAY, 8 * HOUR, (i) => i)
    .flatMap(([at, n]) => steps(at, at + 200_000, 10_000, (i) => (i + n) % 4 ? 8 : 0));
  assert.equal(inBuckets(history, T0 + 7 * DAY, 15 * MINUTE).totals.avg.toFixed(0), "6");
  const calmer = history.map(([at, value]) => [at, 8 - value]);
  assert.equal(inBuckets(calmer, T0 + 7 * DAY, 15 * MINUTE).totals.avg.toFixed(0), "2");
});

Deno.test("a range that begins during a run", async (t) => {
  const endingAt = (stop, last, to) =>
    overTime([[T0 + stop, last]], T0 + to, { at: T0 - 5 * MINUTE, last: 2_400 });
  await t.step("counts the run", () => {
    assert.equal(endingAt(4 * HOUR, 0, DAY).totals.avg.toFixed(0), "400");
  });
  await t.step("shows what its mean counts", () => {
    assert.equal(endingAt(10 * MINUTE, 90, HOUR).opening.raw, 2_400);
  });
  await t.step("says if it leaves that time out", () => {
    assert.equal(endingAt(12 * HOUR, 0, DAY).totals.gapMs, 12 * HOUR);
  });
});

Deno.test("a thermostat's schedule stays level", () => {
  const history = steps(T0, T0 + 7 * DAY, DAY, () => 21)
    .flatMap(([at, value]) => [[at, value], [at + 16 * HOUR, 17]]);
  assert(overTime(history, T0 + 7 * DAY).points.every(({ heldUntil }) => heldUntil));
});

Deno.test("a query holds no value from an unset clock into a real day", async () => {
  await using house = await openProvider({ ingest: [PLUGS] });
  const plugs = plugsOn(house.provider, T0 + DAY);
  await plugs.add("plug", [[12_000, 2_111], [T0 + 20 * HOUR, 100], [T0 + 22 * HOUR, 200]]);
  const { rows } = await plugs.ask("plugs", "plug", { every: "1d" });
  assert.deepEqual(rows.at(-1), [T0, 150]);
});

Deno.test("a pump that has run at even times rests when its well is dry", () => {
  const history = steps(T0, T0 + 3 * DAY, 10 * MINUTE, (i) => i % 7 < 4 ? 750 + i % 7 : 0)
    .filter(([, value], i, all) => value !== all[i - 1]?.[1]);
  assert.equal(inBuckets([...history, [T0 + 3 * DAY, 0]], T0 + 7 * DAY, HOUR).totals.gapMs, 0);
});

Deno.test("a sampled sensor's outage at a low value is a gap, however long it is", () => {
  const without = (from, to, history) => history.filter(([at]) => at < T0 + from || at >= T0 + to);
  const fridge = steps(T0, T0 + DAY, 5 * MINUTE, (i) => i % 12 < 4 ? 90 : 0);
  const cellar = steps(T0, T0 + 7 * DAY, 10 * MINUTE, (i) => 12 - 10 * Math.cos(i / 72 * Math.PI));
  for (
    const [history, ms, right] of [
      [without(5 * HOUR, DAY, fridge), DAY, "30"],
      [without(5 * HOUR, 11 * HOUR, fridge), DAY, "30"],
      [without(2 * DAY, 4 * DAY, cellar), 7 * DAY, "12"],
    ]
  ) assert.equal(inBuckets(history, T0 + ms, 5 * MINUTE).totals.avg.toFixed(0), right);
});

Deno.test("a printer rests after its only print, and so does an inverter after a bright evening", () => {
  const print = steps(T0 + DAY, T0 + DAY + 15 * HOUR, MINUTE, (i) => i < 840 ? 120 + i % 9 : 9);
  const printed = [...print, [T0 + DAY + 15 * HOUR, 0]];
  assert.equal(inBuckets(printed, T0 + 7 * DAY, HOUR).totals.gapMs, 0);
  const solar = steps(T0, T0 + 30 * DAY, DAY, (i) => i % 8 ? 5 : 25).flatMap(([at, last]) => [
    ...steps(at + 6 * HOUR, at + 18 * HOUR, 5 * MINUTE, (i) => 5 + 815 * Math.sin(i / 46) ** 2),
    [at + 18 * HOUR, last],
  ]);
  assert.equal(inBuckets(solar, T0 + 30 * DAY, HOUR).totals.gapMs, 4 * (12 * HOUR - 5 * MINUTE));
});

Deno.test("a fridge's plug reports between its runs, so its silences are gaps", () => {
  const fridge = (days) => steps(T0, T0 + days * DAY, 5 * MINUTE, (i) => i % 12 < 4 ? 90 : 0.5);
  const hourOf = ([at]) => Math.floor((at - T0) % DAY / HOUR);
  const dead = fridge(1).filter((each) => hourOf(each) < 13 && ![3, 4].includes(hourOf(each)));
  assert.equal(inBuckets(dead, T0 + DAY, 2 * MINUTE).totals.avg.toFixed(0), "30");
  const byDay = fridge(7).filter((each) => hourOf(each) < 18);
  assert.equal(inBuckets(byDay, T0 + 7 * DAY, 5 * MINUTE).totals.avg.toFixed(0), "30");
});

Deno.test("a machine rests, although it reports a low value for long before or after a run", () => {
  const run = (day, hours, valueOf) => {
    const [from, to] = [8, 8 + hours].map((hour) => T0 + day * DAY + hour * HOUR);
    return [...steps(from, to, MINUTE, valueOf), [to, 0]];
  };
  const machines = {
    washer: [0, 2, 4, 6].flatMap((day) => run(day, 4, (i) => i < 120 ? 500 + i % 7 : 0)),
    "delayed washer": [0, 2, 4].flatMap((day) => run(day, 6, (i) => i < 240 ? 0 : 500 + i % 7)),
    computer: [[0, 9], [1, 33], [3, 9], [4, 9]]
      .flatMap(([day, hours]) => run(day, hours, (i) => i % 1_440 < 540 ? 100 + i % 21 : 6)),
  };
  for (const [name, history] of Object.entries(machines)) {
    assert.equal(inBuckets(history, T0 + 7 * DAY, 15 * MINUTE).totals.gapMs, 0, name);
  }
});

Deno.test("long bursts count alone, but a pump on a timer rests between its runs", () => {
  const meanOf = (valueOf) => {
    const history = steps(T0, T0 + DAY, 2 * HOUR, (n) => n)
      .flatMap(([at, n]) => steps(at, at + 10 * MINUTE, 20_000, (i) => valueOf(i, n)));
    return inBuckets(history, T0 + 23 * HOUR, 2 * MINUTE).totals.avg;
  };
  assert.equal(meanOf((i, n) => i % 4 < 2 && (i < 29 || n === 4) ? 6 : 0).toFixed(0), "3");
  // The pump has lost one last message. Its true mean without that gap is 69.
  assert(Math.abs(meanOf((i, n) => i < 29 || n === 4 ? 750 : 0) - 69) < 3);
});

Deno.test("a polled device's outage is a gap, also if it runs rarely or nearly always", () => {
  const devices = {
    heater: [333, (i) => i % 144 >= 84 && i % 144 < 108 ? 2_000 : 0],
    inverter: [955, (i) => Math.max(0, -3_000 * Math.cos(i / 144 * Math.PI))],
    freezer: [68, (i) => i % 12 < 9 ? 90 : 0],
  };
  for (const [name, [mean, valueOf]] of Object.entries(devices)) {
    const outage = T0 + (name === "heater" ? 14 : 19) * HOUR;
    const history = steps(T0, T0 + 2 * DAY, 5 * MINUTE, valueOf)
      .filter(([at]) => at < outage || at >= outage + DAY);
    const { avg } = inBuckets(history, T0 + 2 * DAY, 5 * MINUTE).totals;
    assert(Math.abs(avg - mean) < 1, `${name}: ${avg}`);
  }
});

Deno.test("a pump on a timer rests, although it loses a few of a week's last messages", () => {
  const history = steps(T0, T0 + 7 * DAY, 2 * HOUR, (n) => n).flatMap(([at, n]) => [
    ...steps(at, at + 30 * MINUTE, 30_000, (i) => 745 + i % 9),
    ...n % 30 === 10 ? [] : [[at + 30 * MINUTE, 0]],
  ]);
  const { avg } = inBuckets(history, T0 + 7 * DAY, 15 * MINUTE).totals;
  assert(Math.abs(avg / 187 - 1) < 0.05, String(avg));
});
