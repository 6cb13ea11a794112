/** The periods of a rule, on a clock that the test moves. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { AlertMessage } from "../../src/alerts/messages.ts";
import { type DeviceNote, RuleWatch } from "../../src/alerts/watch.ts";
import { seeded } from "../support/random.ts";

const DEVICE = { topic: "a", value: 1, time: 0 };

/** What happens in one second, before its tick. */
const events = fc.array(fc.constantFrom("", "", "", "meets", "fails", "start"), {
  minLength: 40,
  maxLength: 80,
});

/** Returns whether the last message says "firing", for each second. */
function played(terms: object, all: readonly string[]): boolean[] {
  let [now, firing] = [0, false];
  let stored: DeviceNote | undefined;
  const clock = {
    monotonic: () => now,
    listening: () => now,
    unbrokenMs: () => 0,
    wall: () => Math.abs(Math.sin(now)) * 1e12,
  };
  const journal = {
    hasRoom: true,
    note(_key: string, content: unknown, message?: AlertMessage) {
      stored = structuredClone(content) as DeviceNote;
      if (message !== undefined) assert.equal(message.state === "firing", firing = !firing);
    },
  };
  const started = () => {
    const watch = new RuleWatch("rule", "", { ...terms, sentence: () => "" }, journal, clock);
    if (stored === undefined) watch.add(DEVICE);
    else watch.restore(stored);
    return watch;
  };
  let watch = started();
  return all.map((event, second) => {
    now = second * 1_000;
    if (event === "start") watch = started();
    else if (event !== "") {
      watch.report(watch.find(DEVICE)!, DEVICE, event === "meets" && !("silentForMs" in terms));
    }
    watch.tick();
    return firing;
  });
}

Deno.test("K3 for and keep_firing_for run out without a message, and count anew from a start", () => {
  const property = fc.property(fc.nat(4), fc.nat(4), events, (pending, keep, all) => {
    let [holds, since, firing] = [false, 0, false];
    const expected = all.map((event, second) => {
      const settle = () => firing = second - since >= (holds ? pending : keep) ? holds : firing;
      if (event === "start") since = second;
      settle();
      if (event === (holds ? "fails" : "meets")) [holds, since] = [!holds, second];
      return settle();
    });
    const terms = { forMs: pending * 1_000, keepFiringForMs: keep * 1_000 };
    assert.deepEqual(played(terms, all), expected);
  });
  fc.assert(property, { seed: seeded("periods").below(2 ** 31), numRuns: 300 });
});

Deno.test("K3 silence counts from the last message or the start, and a firing alert stays", () => {
  const property = fc.property(fc.integer({ min: 1, max: 5 }), events, (period, all) => {
    let [since, firing] = [0, false];
    const expected = all.map((event, second) => {
      if (event !== "") since = second;
      if (event !== "" && event !== "start") firing = false;
      return firing ||= second - since >= period;
    });
    assert.deepEqual(played({ silentForMs: period * 1_000 }, all), expected);
  });
  fc.assert(property, { seed: seeded("silence").below(2 ** 31), numRuns: 300 });
});
