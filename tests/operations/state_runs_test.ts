/** Which pauses of a device make its state unknown. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { isSilence, silenceAfter } from "../../src/operations/topics/measurements.ts";
import { StateRuns } from "../../src/operations/topics/state_runs.ts";
import { seeded } from "../support/random.ts";

const [SECOND, MINUTE, HOUR, DAY] = [1_000, 60_000, 3_600_000, 86_400_000];

/** Returns the start and the end of each silence. */
function silences(readings, end: number) {
  const states = new StateRuns();
  for (const [at, state] of readings.toSorted(([a], [b]) => a - b)) states.add(at, state);
  return states.runs().flatMap(({ lastAt, silentAfterMs }, i, all) => {
    const to = all[i + 1]?.from ?? end;
    return silentAfterMs && to - lastAt > silentAfterMs ? [[lastAt, to]] : [];
  });
}

const every = (ms: number, from: number, to: number, state) =>
  Array.from({ length: Math.floor((to - from) / ms) + 1 }, (_, i) => [from + i * ms, state]);

/** A door is opened for half a minute at these minutes of each of five days. */
const door = (minutes: readonly number[]) =>
  [0, 1, 2, 3, 4].flatMap((day) => minutes.map((minute) => day * DAY + minute * MINUTE + 7_000))
    .flatMap((at) => [[at, "open"], [at + 30 * SECOND, "closed"]]);

const openings = fc.uniqueArray(fc.integer({ min: 7 * 60, max: 21 * 60 }), {
  minLength: 2,
  maxLength: 60,
});

Deno.test("a pause is a silence exactly if it is longer than the limit of a stale value", async () => {
  const pause = fc.oneof(
    fc.constantFrom(0, 999, SECOND, MINUTE, HOUR),
    fc.integer({ min: -HOUR, max: DAY }),
  );
  const property = fc.property(fc.array(pause, { maxLength: 40, size: "max" }), (pauses) => {
    const times = pauses.reduce((all, ms) => [...all, all.at(-1) + ms], [0]);
    assert.equal(isSilence(silenceAfter(times), times), false);
    assert.equal(isSilence(silenceAfter(times) + 1, times), true);
  });
  await fc.assert(property, { seed: seeded("limits").seed, numRuns: 300 });
});

Deno.test("a device that repeats its state is unknown in each silence, and only then", async () => {
  const periods = fc.constantFrom(5 * SECOND, MINUTE, 5 * MINUTE, HOUR, DAY);
  const property = fc.property(periods, fc.integer({ min: 2, max: 400 }), (ms, stay) => {
    const gap = Math.max(6 * ms, 11 * MINUTE);
    const [died, back] = [1_500 * ms, 1_500 * ms + gap];
    const readings = [...every(ms, 0, died, ""), ...every(ms, back, back + died, "")]
      .map(([at], i) => [at, Math.floor(i / stay) % 2 ? "on" : "off"]);
    const last = back + died;
    assert.deepEqual(silences(readings, last + 4 * ms), [[died, back]]);
    assert.deepEqual(silences(readings, last + gap).at(0), [died, back]);
    assert.deepEqual(silences(readings.slice(0, 1_501), back), [[died, back]]);
  });
  await fc.assert(property, { seed: seeded("silences").seed, numRuns: 60 });
});

Deno.test("a door keeps its state, unless a regular heartbeat ends", async () => {
  const property = fc.property(openings, (minutes) => {
    const changes = door(minutes);
    const closedAt = (times: number[]) => times.map((at) => [at, "closed"]);
    const bursts = changes.flatMap(([at, state]) => every(2 * SECOND, at, at + 8 * SECOND, state));
    const uneven = closedAt(
      [0, 1, 2, 3, 4].flatMap((day) =>
        [1, 9, 30, 100, 350].map((minute) => day * DAY + minute * MINUTE)
      ),
    );
    const reconnects = every(30 * SECOND, 4 * DAY + 22 * HOUR, 4.93 * DAY, "closed");
    for (const more of [[], bursts, uneven, reconnects]) {
      assert.deepEqual(silences([...changes, ...more], 9 * DAY), []);
    }
    const hourly = [...changes, ...every(HOUR, 0, 5 * DAY, "closed")];
    assert.deepEqual(silences(hourly, 5 * DAY + 4 * HOUR), []);
    assert.deepEqual(silences(hourly, 9 * DAY), [[5 * DAY, 9 * DAY]]);
  });
  await fc.assert(property, { seed: seeded("doors").seed, numRuns: 60 });
});

Deno.test("a state that is never repeated holds, and an earlier, slower pace is no silence", () => {
  const motion = [0, 1, 2, 3].flatMap((day) => [
    ...every(MINUTE, day * DAY, day * DAY + HOUR, "true"),
    [day * DAY + HOUR + MINUTE, "false"],
  ]);
  assert.deepEqual(silences(motion, 9 * DAY), []);
  const online = every(MINUTE, 0, DAY, "online");
  assert.deepEqual(silences([...online, [DAY + 9_000, "offline"]], 2 * DAY), []);
  assert.deepEqual(silences([...online, [DAY + 9_000, "fault"]], 2 * DAY), [[
    DAY + 9_000,
    2 * DAY,
  ]]);
  const shift = every(MINUTE, 0, 8 * HOUR, "running");
  assert.deepEqual(silences([...shift, [8 * HOUR + 9_000, "idle"]], DAY), []);
  const faster = [...every(HOUR, 0, 3 * DAY, "off"), ...every(MINUTE, 3 * DAY, 4 * DAY, "off")];
  assert.deepEqual(silences(faster, 4 * DAY), []);
});

Deno.test("a device that goes on at a slower pace has not been silent", () => {
  const quick = (day: number) => every(2 * MINUTE, day * DAY, day * DAY + 14 * HOUR, "ok");
  const slow = (day: number) => every(HOUR, day * DAY + 14.5 * HOUR, (day + 1) * DAY, "ok");
  const days = [0, 1, 2].flatMap((day) => [...quick(day), ...slow(day)]);
  assert.deepEqual(silences(days, 3 * DAY), []);
  const uneven = [0, 50, 120, 235, 290, 360, 410].map((minute) => 14.8 * HOUR + minute * MINUTE);
  const twice = uneven.flatMap((at) => [[at, "ok"], [at + 2 * SECOND, "ok"]]);
  assert.deepEqual(silences([...quick(0), ...twice], 22 * HOUR), []);
  const afterOutage = [...quick(0), ...slow(1)];
  assert.deepEqual(silences(afterOutage, 2 * DAY), [[14 * HOUR, DAY + 14.5 * HOUR]]);
});

Deno.test("a door keeps its state although it once repeated it for a short while", async () => {
  const property = fc.property(
    fc.constantFrom(10 * SECOND, 30 * SECOND, MINUTE),
    fc.integer({ min: 6, max: 90 }),
    fc.subarray([0, 6 * DAY], { minLength: 1 }),
    fc.boolean(),
    (ms, repeats, reports, wasOpened) => {
      const spell = every(ms, 3 * DAY, 3 * DAY + repeats * ms, "closed");
      const others = reports.flatMap((at) =>
        [[at, "open"], [at + 30 * SECOND, "closed"]].slice(wasOpened ? 0 : 1)
      );
      assert.deepEqual(silences([...spell, ...others], 9 * DAY), []);
    },
  );
  await fc.assert(property, { seed: seeded("spells").seed, numRuns: 60 });
  const hours = every(2 * MINUTE, 0, 5 * HOUR, "closed");
  assert.deepEqual(silences([...hours, [DAY, "open"], [DAY + MINUTE, "closed"]], 4 * DAY), []);
});

Deno.test("a sensor that repeats its only state in bursts keeps it", async () => {
  const burst = fc.record({
    repeats: fc.integer({ min: 12, max: 40 }),
    pause: fc.integer({ min: 2 * HOUR, max: 9 * HOUR }),
  });
  const property = fc.property(fc.array(burst, { minLength: 2, maxLength: 60 }), (bursts) => {
    let at = 0;
    const readings = bursts.flatMap(({ repeats, pause }) =>
      every(MINUTE, at += pause, at += repeats * MINUTE, "on")
    );
    assert.deepEqual(silences(readings, at + DAY), []);
  });
  await fc.assert(property, { seed: seeded("bursts").seed, numRuns: 60 });
});

Deno.test("a silence is found wherever the range begins, and however the device returns", async () => {
  const pump = (from: number, to: number) =>
    every(5 * MINUTE, from, to, "").map(([at]) => [at, at % DAY < HOUR ? "on" : "off"]);
  const [died, back] = [3 * DAY + 20 * MINUTE, 8 * DAY];
  const returns = fc.constantFrom([[back, "off"]], [[back, "offline"]], pump(back, back + DAY));
  const property = fc.property(fc.integer({ min: 0, max: 600 }), returns, (earlier, later) => {
    // Either side may show the habit.
    fc.pre(earlier >= 200 || later.length > 1);
    const readings = [...pump(died - earlier * 5 * MINUTE, died), ...later];
    assert.deepEqual(silences(readings, later.at(-1)[0]), [[died, back]]);
  });
  const examples = [0, 4].map((earlier) => [earlier, pump(back, back + DAY)]);
  await fc.assert(property, { seed: seeded("returns").seed, numRuns: 60, examples });
});

Deno.test("a device on a bad link is unknown in each outage, if it is heard for most of the time", () => {
  const hours = [0, 1, 2, 3, 4, 5].map((hour) => hour * HOUR);
  const readings = hours.flatMap((at) => every(MINUTE, at, at + 40 * MINUTE, "on"));
  const outages = hours.map((at) => [at + 40 * MINUTE, at + HOUR]);
  assert.deepEqual(silences(readings, 6 * HOUR), outages);
});

Deno.test("a first pause is judged by the pace that follows it, and not by a later one", () => {
  const after = (pauseMs: number) => {
    const faster = pauseMs + 8 * HOUR;
    return silences([
      [0, "on"],
      ...every(8 * MINUTE, pauseMs, faster, "on"),
      ...every(MINUTE, faster + MINUTE, DAY, "on"),
    ], DAY);
  };
  assert.deepEqual(after(16 * MINUTE), []);
  assert.deepEqual(after(2 * HOUR), [[0, 2 * HOUR]]);
});

Deno.test("a silence after the first pauses stays one when the device slows down later", () => {
  const [died, back] = [4 * HOUR, 4 * HOUR + 16 * MINUTE];
  const readings = [
    ...every(MINUTE, 0, died, "on"),
    ...every(MINUTE, back, 8 * HOUR, "on"),
    ...every(8 * MINUTE, 8 * HOUR + 8 * MINUTE, DAY, "on"),
  ];
  assert.deepEqual(silences(readings, DAY), [[died, back]]);
});
