/** The periods of a rule, on a clock that the test moves. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { AlertMessage } from "../../src/alerts/messages.ts";
import type { DeviceNote } from "../../src/alerts/device.ts";
import { CHECKPOINT_MS, RunningTime } from "../../src/alerts/running_time.ts";
import { RuleWatch } from "../../src/alerts/watch.ts";
import { seeded } from "../support/random.ts";

const DEVICE = { topic: "a", value: 1, time: 0 };

/** What happens in one second, before its tick. */
const events = fc.array(fc.constantFrom("", "", "", "meets", "fails", "start"), {
  minLength: 40,
  maxLength: 80,
});

function watchOf(terms: object, journal: object, time: RunningTime): RuleWatch {
  const deps = { journal, time, log: { info() {} }, brokerId: "edge" };
  return new RuleWatch("rule", { ...terms, subjects: [""], sentence: () => "" }, deps);
}

/** Returns whether the last message says "firing", for each second. */
function played(terms: object, all: readonly string[]): boolean[] {
  let [now, firing] = [0, false];
  let stored: DeviceNote | undefined;
  let [downMs, time] = [0, undefined];
  const clock = {
    monotonic: () => now + downMs,
    wall: () => BigInt(Math.round(Math.abs(Math.sin(now)) * 1e18)),
  };
  const journal = {
    hasRoom: true,
    note(_key: string, content: unknown, message?: AlertMessage) {
      stored = structuredClone(content) as DeviceNote;
      if (message !== undefined) assert.equal(message.state === "firing", firing = !firing);
    },
  };
  const started = () => {
    const earlier = time?.note;
    downMs += 77_000;
    time = new RunningTime(clock, earlier);
    time.listen();
    const watch = watchOf(terms, journal, time);
    if (stored === undefined) watch.add(DEVICE);
    else watch.restore(stored);
    return watch;
  };
  let watch = started();
  return all.map((event, second) => {
    now = second * 1_000;
    if (event === "start") {
      watch.checkpoint(0);
      watch = started();
    } else if (event !== "") {
      watch.report(watch.find(DEVICE)!, 1, event === "meets" && !("silentForMs" in terms));
    }
    watch.tick();
    return firing;
  });
}

Deno.test("K3 for and keep_firing_for run out without a message, and count on after a start", async () => {
  const property = fc.property(fc.nat(4), fc.nat(4), events, (pending, keep, all) => {
    let [holds, since, firing] = [false, 0, false];
    const expected = all.map((event, second) => {
      const settle = () => firing = second - since >= (holds ? pending : keep) ? holds : firing;
      settle();
      if (event === (holds ? "fails" : "meets")) [holds, since] = [!holds, second];
      return settle();
    });
    const terms = { forMs: pending * 1_000, keepFiringForMs: keep * 1_000 };
    assert.deepEqual(played(terms, all), expected);
  });
  await fc.assert(property, { seed: seeded("periods").below(2 ** 31), numRuns: 300 });
});

Deno.test("K3 silence counts from the last message, without the downtime, and a firing alert stays", async () => {
  const property = fc.property(fc.integer({ min: 1, max: 5 }), events, (period, all) => {
    let [since, firing] = [0, false];
    const expected = all.map((event, second) => {
      if (event !== "" && event !== "start") [since, firing] = [second, false];
      return firing ||= second - since >= period;
    });
    assert.deepEqual(played({ silentForMs: period * 1_000 }, all), expected);
  });
  await fc.assert(property, { seed: seeded("silence").below(2 ** 31), numRuns: 300 });
});

Deno.test("K13 checkpoints note a device once while it reports, and once when it has stopped", () => {
  let now = 0;
  const time = new RunningTime({ monotonic: () => now, wall: () => 0n });
  time.listen();
  const heardAt = [];
  const journal = { note: (_key, note) => heardAt.push(note.periods.heardAt) };
  const watch = watchOf({ silentForMs: 86_400_000 }, journal, time);
  const device = watch.add(DEVICE);
  for (let round = 0; round < 10; round++) {
    now += CHECKPOINT_MS;
    if (round < 5) watch.report(device, 1, false);
    watch.checkpoint(CHECKPOINT_MS);
  }
  assert.deepEqual(heardAt, [undefined, 5 * CHECKPOINT_MS]);
});

Deno.test("repeats leave room for changes while storage takes nothing", () => {
  let now = 0;
  const time = new RunningTime({ monotonic: () => now, wall: () => 0n });
  const journal = {
    waiting: 0,
    hasRoom: true,
    note(_key, _note, message) {
      if (message !== undefined) this.hasRoom = ++this.waiting < 10_000;
    },
  };
  const watch = watchOf({ repeatIntervalMs: 60_000 }, journal, time);
  watch.report(watch.add(DEVICE), 1, true);
  for (; now < 8 * 86_400_000; now += 60_000) watch.tick();
  watch.report(watch.add({ topic: "b" }), 1, true);
  assert.equal(watch.firing().length, 2);
});

Deno.test("no reminder comes while the value is well, and a due one follows its relapse", () => {
  let now = 0;
  let stored: DeviceNote;
  const told: number[] = [];
  const time = new RunningTime({ monotonic: () => now, wall: () => 0n });
  const journal = {
    waiting: 0,
    hasRoom: true,
    note(_key, note, message) {
      stored = structuredClone(note);
      if (message !== undefined) told.push(now / 1_000);
    },
  };
  const terms = { repeatIntervalMs: 10_000, keepFiringForMs: 60_000 };
  let watch = watchOf(terms, journal, time);
  watch.add(DEVICE);
  const holdsFrom = { 0: true, 15: false, 45: true, 57: false };
  for (let second = 0; second < 130; now = ++second * 1_000) {
    if (second === 30) (watch = watchOf(terms, journal, time)).restore(stored);
    if (second in holdsFrom) watch.report(watch.find(DEVICE)!, 1, holdsFrom[second]);
    watch.tick();
  }
  assert.deepEqual(told, [0, 10, 45, 55, 117]);
});
