/** Which readings count, for simulated devices on a clock that the test moves. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { afterReading, UNHEARD } from "../../src/alerts/order.ts";
import { WatchedRow } from "../../src/alerts/readings.ts";
import { showsLife } from "../../src/alerts/resent.ts";
import { RunningTime } from "../../src/alerts/running_time.ts";
import { TableRule } from "../../src/alerts/table_rule.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";

const NOW = 1_800_000_000_123;
const [HOUR, DAY] = [3_600_000, 86_400_000];

const [HOT, SILENT, HOT_FOR] = accepted(load(`${LEAST}ingest:
  routes: [{filter: "#", table: t, payload: sparkplug, columns: {timestamp: TIMESTAMP, metrics.T: REAL}}]
alerts:
  rules:
    hot: {table: t, value: metrics.T, above: 80}
    silent: {table: t, value: metrics.T, silent_for: 1h}
    hot_for: {table: t, value: metrics.T, above: 80, for: 25s}`)).alerts!.rules;

interface Sent {
  /** The time of arrival, and that of the device's clock, both from `NOW`. */
  readonly at: number;
  readonly time: number;
  readonly value: number;
  readonly historical?: boolean;
  readonly relayed?: boolean;
}

/** The warnings of the last play. */
const warnings = [];

/** Returns each change of the alert with its time. The broker starts anew before reading `restart`. */
function played(all: readonly Sent[], restart = -1, rule = HOT, afterMs = 0) {
  let [now, note] = [0, undefined];
  const [changes, rows] = [[], []];
  const clock = { monotonic: () => now, wall: () => BigInt(NOW + now) * 1_000_000n };
  const time = new RunningTime(clock);
  time.listen();
  const journal = {
    hasRoom: true,
    note(_key, content, message) {
      note = structuredClone(content);
      if (message !== undefined) changes.push({ state: message.state, at: now });
    },
  };
  warnings.length = 0;
  const log = { info() {}, warn: (message) => warnings.push(message) };
  const deps = { journal, time, log, brokerId: "edge" };
  let watched = new TableRule(rule, deps);
  const moveTo = (at: number) => {
    now = at;
    watched.tick();
    watched.watch.tick();
  };
  for (const [n, sent] of all.toSorted((a, b) => a.at - b.at).entries()) {
    moveTo(sent.at);
    if (n === restart && n > 0) {
      watched = new TableRule(rule, deps);
      if (note !== undefined) watched.watch.restore(note);
      watched.recall(new Map([["a", { ...rows.at(-1), rows: rows.toReversed() }]]), () => false);
    }
    const { value, historical } = sent;
    const details = [{ name: "T", historical }];
    const doc = JSON.stringify({ timestamp: NOW + sent.time, metrics: { T: value }, details });
    const row = new WatchedRow("a", NOW + now, null, () => ({ doc }));
    rows.push(row.readingFor(rule));
    watched.take(row, { relayed: sent.relayed ?? false });
  }
  moveTo(now + afterMs);
  return changes;
}

const statesOf = (...args: Parameters<typeof played>) => played(...args).map(({ state }) => state);
const times = <T>(length: number, each: (n: number) => T) =>
  Array.from({ length }, (_, n) => each(n));
const live = (at: number, value: number): Sent => ({ at, time: at, value });

function check(name: string, property: fc.IProperty<unknown>) {
  return fc.assert(property, { seed: seeded(name).below(2 ** 31), numRuns: 200 * CAMPAIGN });
}

const periods = fc.constantFrom(100, 700, 1_000, 5_000, 30_000, 300_000, HOUR);
const restarts = fc.integer({ min: -1, max: 60 });

/** A cache that comes at least twice as fast as it was measured, within each of its batches. */
const caches = fc.record({
  stepMs: fc.constantFrom(100, 1_000, 2_000, 60_000),
  speed: fc.constantFrom(2, 5, 20, 1e6),
  batch: fc.constantFrom(8, 15, 60),
  pausesMs: fc.array(fc.constantFrom(0, 700, 2_000, 61_000, 600_000), {
    minLength: 8,
    maxLength: 8,
  }),
  direction: fc.constantFrom(1, -1),
  ageMs: fc.constantFrom(3 * HOUR, 5 * 365 * DAY),
}).filter(({ stepMs, speed }) => stepMs > 100 || speed > 2)
  .map(({ stepMs, speed, batch, pausesMs, direction, ageMs }) => {
    let at = 10;
    return times(60, (n) => {
      // Batches that keep the pace of their measurement are what a live device sends, too.
      const pauseMs = n > 0 && n % batch === 0 ? pausesMs[n / batch] : 0;
      const keepsPace = Math.abs(Math.log2(pauseMs / (batch * stepMs))) < 1.5;
      at += Math.floor(stepMs / speed) + (keepsPace ? 0 : pauseMs);
      return { at, time: direction * n * stepMs - ageMs };
    });
  });

Deno.test("K1 a cache that comes faster than it was measured neither ends nor raises an alert", () => {
  const withLive = fc.option(periods);
  return check(
    "caches",
    fc.property(caches, withLive, fc.boolean(), restarts, (cache, period, isHot, restart) => {
      // Current readings go on to the end, and leave room for several cached ones.
      const gapMs = Math.max(period, Math.ceil(cache.at(-1)!.at / 19));
      const [current, stored] = isHot ? [96, 20] : [20, 96];
      const all = [
        ...times(period === null ? 1 : 20, (n) => live(n * gapMs, current)),
        ...cache.map((each) => ({ ...each, value: stored })),
      ];
      assert.deepEqual(statesOf(all, restart, HOT, DAY), isHot ? ["firing"] : []);
    }),
  );
});

Deno.test("K1 older readings between current ones change nothing, even at their own pace", () => {
  const gaps = fc.constantFrom(1_000, 3_000, 10_000, 40_000);
  const paces = fc.constantFrom(0, 0.2, 1, -1);
  return check(
    "mixed",
    fc.property(
      gaps,
      fc.integer({ min: 1, max: 9 }),
      paces,
      restarts,
      (gap, between, pace, restart) => {
        const all = times(8, (n) => live(n * gap, 96));
        for (let at = gap + 1; at < 7 * gap; at += Math.ceil(gap / between)) {
          all.push({ at, time: Math.round(pace * at) - HOUR, value: 20 });
        }
        assert.deepEqual(statesOf(all, restart, HOT, DAY), ["firing"]);
      },
    ),
  );
});

Deno.test("K1 a slow reporter's stored readings are taken for a fallen clock only before its gap is known", () => {
  for (const gap of [60_000, 300_000, 900_000]) {
    const current = times(8, (n) => live(n * gap, 96));
    const stored = (from: number) =>
      times(30, (n) => ({ at: from + n * gap / 5 + 1, time: n * gap / 5 - DAY, value: 20 }));
    for (const restart of [-1, 4, 12]) {
      assert.deepEqual(statesOf([...current, ...stored(gap)], restart), ["firing"], `${gap}`);
    }
    assert.deepEqual(statesOf([...current, ...stored(0)]), ["firing", "resolved", "firing"]);
  }
});

Deno.test("K1 a fallen clock is watched in the end, however its readings are bunched", () => {
  const kinds: Record<string, (n: number) => { at: number; time: number }> = {
    "batches that take seconds": (n) => ({
      at: (n - n % 5) * 30_000 + n % 5 * 1_000,
      time: n * 30_000,
    }),
    "uneven batches": (n) => ({ at: (n - n % 8 + (n % 8 < 2 ? 1 : 7)) * 30_000, time: n * 30_000 }),
    "a batch from each wake": (n) => ({ at: (n - n % 3) * 200_000, time: n % 3 * 2_000 }),
  };
  for (const [name, sent] of Object.entries(kinds)) {
    for (const [fallMs, relayed] of [[30 * DAY, false], [5 * 365 * DAY, true]] as const) {
      const fallen = times(120, sent)
        .map(({ at, time }) => ({ at: at + 1, time: time - fallMs, value: 96, relayed }));
      for (const restart of [-1, 20, 110]) {
        assert.deepEqual(statesOf([live(0, 20), ...fallen], restart), ["firing"], name);
      }
    }
  }
});

Deno.test("K1 a short excursion fires although it is over before the clock's fall is believed", () => {
  const devices = fc.record({
    period: fc.constantFrom(5_000, 30_000, 300_000),
    gaps: fc.array(fc.constantFrom(0.2, 1, 3), { minLength: 1, maxLength: 3 }),
    batches: fc.array(fc.constantFrom(1, 2, 6), { minLength: 1, maxLength: 3 }),
    spacingMs: fc.constantFrom(1, 900),
    pace: fc.constantFrom(0.9, 1, 1.05),
    fallMs: fc.constantFrom(30 * DAY, 5 * 365 * DAY),
    hot: fc.integer({ min: 13, max: 24 }),
  });
  return check(
    "excursions",
    fc.property(devices, ({ period, gaps, batches, spacingMs, pace, fallMs, hot }) => {
      const all = [];
      for (let [n, now] = [0, 0]; n < 40 || now < 900_000; n++) {
        const measured = times(batches[n % batches.length], (i) => {
          return now += period * gaps[(all.length + i) % gaps.length];
        });
        for (const [i, at] of measured.entries()) {
          const time = all.length < 12 ? at : Math.round(pace * at) - fallMs;
          const arrival = Math.max(now + i * spacingMs, (all.at(-1)?.at ?? 0) + 1);
          all.push({ at: arrival, time, value: all.length === hot ? 96 : 20 });
        }
      }
      assert.deepEqual(statesOf(all), ["firing", "resolved"]);
    }),
  );
});

Deno.test("K1 a fallen clock that gains a fifth is watched, also with a start during the wait", () => {
  const fallen = times(40, (n) => (
    { at: (n + 1) * 30_000, time: n * 36_000 - 30 * DAY, value: n === 2 ? 96 : 20 }
  ));
  for (const restart of [-1, 6]) {
    assert.deepEqual(statesOf([live(0, 20), ...fallen], restart), ["firing", "resolved"]);
  }
});

Deno.test("K1 K2 held readings that were judged before a start are not judged again", () => {
  const fallen = (at: number, value: number) => ({ at: DAY + at, time: DAY + at - HOUR, value });
  const wait = [fallen(10_000, 20), fallen(20_000, 96), fallen(30_000, 20)];
  const all = [live(0, 20), live(DAY, 20), ...wait, fallen(600_000, 20), fallen(610_000, 20)];
  assert.deepEqual(statesOf(all, 5, HOT, DAY), ["firing", "resolved"]);
});

Deno.test("K1 an upload that comes before a clock falls is not judged with the held readings", () => {
  const upload = times(20, (n) => ({ at: 1, time: n * 60_000 - DAY, value: n % 2 * 96 }));
  const fallen = times(9, (n) => ({ at: (n + 1) * 1_000, time: n * 1_000 - HOUR, value: 20 }));
  assert.deepEqual(statesOf([live(0, 20), ...upload, ...fallen], -1, HOT, DAY), []);
});

Deno.test("K1 K3 a period counts by the arrival of held readings, and does not run out against them", () => {
  // After a gap of a minute, the next current reading is awaited for a minute.
  const statesFor = (current: number, older: number[]) => {
    const fallen = older.map((value, n) => {
      const at = 60_000 + (n + 1) * 10_000;
      return { at, time: at - HOUR, value };
    });
    const all = [live(-DAY, 20), live(0, 20), live(60_000, current), ...fallen];
    return statesOf(
      all.map((each) => ({ ...each, at: each.at + DAY, time: each.time + DAY })),
      -1,
      HOT_FOR,
      DAY,
    );
  };
  assert.deepEqual(statesFor(20, [20, 96, 96, 20, 20, 20, 20]), []);
  assert.deepEqual(statesFor(20, [20, 96, 96, 96, 20, 20, 20]), ["firing", "resolved"]);
  assert.deepEqual(statesFor(96, [20, 20, 20, 20, 20, 20, 20]), []);
});

Deno.test("K1 a clock that begins anew at each wake stays watched behind a bridge", () => {
  const bootsMs = [2_000, 2_000, 9_000, 4_000, 3_000, 5_000, 2_500];
  const wakes = bootsMs.map((ms, n) => (
    { at: (n + 1) * 600_000, time: ms - 5 * 365 * DAY, value: n < 3 ? 20 : 96, relayed: true }
  ));
  assert.deepEqual(statesOf([live(0, 20), ...wakes]), ["firing"]);
});

Deno.test("K1 an upload of hours changes nothing, even across an outage, and nor does an endless repeat", () => {
  const upload = times(600, (n) => (
    { at: 1 + n * 20_000 + (n < 300 ? 0 : DAY), time: n * 30_000 - 30 * DAY, value: 20 }
  ));
  const repeats = times(50, (n) => ({ at: 1 + n * HOUR, time: -DAY, value: 20, relayed: true }));
  for (const all of [upload, repeats]) {
    assert.deepEqual(statesOf([live(0, 96), ...all]), ["firing"]);
    assert.match(warnings.join(), /^a device keeps sending older readings[^,]*, [^,]*$/);
  }
});

Deno.test("K1 an upload that goes on after a current reading and a pause is still an upload", () => {
  const cached = (at: number, n: number) => ({ at, time: n * 10_000 - DAY, value: 20 });
  const all = [live(0, 96), ...times(5, (n) => cached(1, n)), live(1_000, 96)];
  assert.deepEqual(statesOf([...all, cached(1_001, 5), cached(11_001, 6)]), ["firing"]);
});

Deno.test("K1 a rapid sensor's fallen clock counts from its second reading, each time it falls", () => {
  const sent = (n: number) => {
    const step = n % 400;
    const hasFallen = step >= 50 && step < 200;
    return { at: n * 40, time: n * 40 - (hasFallen ? HOUR : 0), value: step === 51 ? 96 : 20 };
  };
  assert.deepEqual(statesOf(times(800, sent)), ["firing", "resolved", "firing", "resolved"]);
});

Deno.test("K1 a fallen clock counts from its second reading, also with a start in between", () => {
  for (const gaps of [[DAY, DAY, DAY], [HOUR, 3 * DAY, HOUR]]) {
    const at = (n: number) => times(n, (i) => gaps[Math.min(i, 2)]).reduce((a, b) => a + b, 0);
    const all = times(
      5,
      (n) => ({ at: at(n), time: at(n) - (n < 3 ? 0 : 30 * DAY), value: n < 4 ? 20 : 96 }),
    );
    assert.deepEqual(statesOf(all, 4), ["firing"], `${gaps}`);
  }
});

Deno.test("K1 a rapid sensor's cache changes nothing if it comes at once, or was measured seldom", () => {
  const current = (from: number) => times(20, (n) => live(from + n * 40, 96));
  for (const [measuredMs, sentMs] of [[40, 1], [200, 10], [1_000, 200], [60_000, 40]]) {
    const cache = times(
      30,
      (n) => ({ at: 800 + n * sentMs, time: n * measuredMs - DAY, value: 20 }),
    );
    const all = [...current(0), ...cache, ...current(800 + 30 * sentMs)];
    assert.deepEqual(statesOf(all), ["firing"], `${measuredMs} ${sentMs}`);
  }
});

Deno.test("K1 older history changes nothing at any pace, and hides no fallen clock", () => {
  const ages = fc.constantFrom(30 * DAY, NOW - 5_000);
  return check(
    "history",
    fc.property(periods, ages, restarts, (period, ageMs, restart) => {
      const history = times(70, (n) => (
        { at: n * period + 1, time: n * period - ageMs, value: 20, historical: true }
      ));
      assert.deepEqual(statesOf([live(0, 96), ...history], restart), ["firing"]);
      const fallen = history.map(({ at }) => ({ at: at + 1, time: at - DAY, value: 96 }));
      assert.deepEqual(statesOf([live(0, 20), ...history, ...fallen], restart), ["firing"]);
    }),
  );
});

Deno.test("K1 newer readings count however fast they come, also if they are historical", () => {
  for (const historical of [false, true]) {
    const all = times(6, (n) => ({ at: 0, time: n * HOUR - DAY, value: n % 2 * 96, historical }));
    assert.deepEqual(statesOf(all), ["firing", "resolved", "firing", "resolved", "firing"]);
  }
});

Deno.test("K1 a clock that has fallen back is watched from its second reading, or within a minute", () => {
  const falls = fc.constantFrom(5_000, 50_000, 2 * HOUR, 5 * 365 * DAY, 25 * 365 * DAY, NOW - DAY);
  const delays = fc.array(fc.nat(20), { minLength: 7, maxLength: 7 });
  const resolutions = fc.constantFrom(1, 1_000);
  return check(
    "falls",
    fc.property(
      periods,
      falls,
      delays,
      resolutions,
      restarts,
      (period, fallMs, delay, resolution, restart) => {
        const all = times(period < 1_000 ? 120 : 70, (n) => {
          const time = NOW + n * period - (n < 3 ? 0 : fallMs);
          const at = n * period + delay[n % 7];
          return { at, time: time - time % resolution - NOW, value: n < 3 ? 20 : 96 };
        });
        // A fast sensor needs a few seconds, and a small fall is waited out.
        const mostMs = fallMs < 60_000 ? fallMs + period + 1_000 : period > 1_000 ? period : 4_000;
        if (mostMs + 3 * period > all.at(-1)!.at) return;
        const changes = played(all, restart);
        assert.deepEqual(changes.map(({ state }) => state), ["firing"]);
        // After a start, a current reading is awaited anew.
        const startMs = restart >= 3 ? 2 * period + 1_500 : 0;
        assert.ok(changes[0].at <= 3 * period + mostMs + startMs + 20, `${changes[0].at}`);
      },
    ),
  );
});

Deno.test("K1 a fallen clock is watched after an upload, in batches, and if its device goes quiet", () => {
  const fallen = (at: number, time = at) => ({ at, time: time - HOUR, value: 96 });
  const upload = times(20, (n) => ({ at: 1, time: n * 60_000 - DAY, value: 20 }));
  const kinds = {
    "after an upload": [...upload, ...times(5, (n) => fallen(1_000 + n * 1_000))],
    "in batches": times(40, (n) => fallen(10_000 * (1 + Math.floor(n / 10)), n * 1_000)),
    "in long batches": times(
      240,
      (n) => fallen(60_000 * (1 + Math.floor(n / 60)) + n % 60 * 20, n * 1_000),
    ),
    "before a long pause": [live(DAY, 20), fallen(DAY + 1_000), fallen(DAY + 3_000)],
  };
  for (const [name, all] of Object.entries(kinds)) {
    assert.deepEqual(statesOf([live(0, 20), ...all], -1, HOT, 60_000), ["firing"], name);
  }
});

Deno.test("every older reading of a device ends its silence, also a historical one", () => {
  for (const historical of [false, true]) {
    const all = [live(0, 1), { at: 2 * HOUR, time: -DAY, value: 2, historical }];
    assert.deepEqual(statesOf(all, -1, SILENT), ["firing", "resolved"]);
  }
});

Deno.test("K1 a fallen clock is told from late readings and from a replay", () => {
  // Each row has the seconds of the fall, between two times and between two arrivals. Then comes the
  // first reading that counts for a value, and for silence if that is in doubt.
  const cases = [
    ["autumn's hour", undefined, 3_600, 300, 300, 1],
    ["a fast sensor", undefined, 3_600, 0.1, 0.1, 5],
    ["a clock that begins anew at each reading", undefined, 8e8, 0, 600, 1],
    ["a clock that stops while its device sleeps", undefined, 3_600, 5, 600, 1],
    ["a clock that stands just behind", undefined, 2, 0, 20, 3],
    ["a late reading that is sent again", undefined, 600, 0, 1.5, -1],
    ["late readings that go backwards", undefined, 600, -300, 2, -1],
    ["an upload of a fast sensor", undefined, 3_600, 10, 0.01, -1],
    ["an old retained value at each reconnect", "doubtful", 900, 0, 600, -1, -1],
    ["a replay over a link that keeps breaking", "doubtful", 86_400, 60, 300, -1, -1],
    ["a reset within mosquitto's backlog", "doubtful", 8e8, 300, 0, -1, 1],
    ["an upload of old readings", undefined, 86_400, 600, 0.01, -1],
    ["a fall behind a bridge", "doubtful", 3_600, 300, 298, 1, 1],
    ["a fall within a backlog", "new", 3_600, 300, 0, 1],
    ["a replay over a slow link", "doubtful", 86_400, 60, 5, -1, -1],
    ["a replay of a fast sensor", "doubtful", 86_400, 0.5, 0.15, -1, -1],
    ["replays that begin further back", "doubtful", 86_400, -600, 30, -1, -1],
  ] as const;
  for (const [name, novelty, fall, step, pause, firstCounted, firstAlive] of cases) {
    const device = { time: 1.8e12 };
    const mayBeResent = novelty === "doubtful";
    const readings = times(10, (n) => {
      const time = device.time + (n * step - fall) * 1_000;
      return {
        time,
        at: n * pause * 1_000,
        origin: novelty === "new" ? time : undefined,
        mayBeResent,
      };
    });
    let order = UNHEARD;
    const counts = (reading) => {
      const step = afterReading(order, device, reading);
      order = step.order;
      return step.counted !== undefined;
    };
    assert.equal(readings.findIndex(counts), firstCounted, name);
    if (mayBeResent) {
      assert.equal(readings.findIndex((each) => showsLife(device, each)), firstAlive, name);
    }
  }
});
