/** Mutes among the other periods of a rule, on clocks that the test moves. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { DeviceNote } from "../../src/alerts/device.ts";
import type { EndedAlert } from "../../src/alerts/history.ts";
import type { AlertMessage } from "../../src/alerts/messages.ts";
import { RunningTime, type TimeNote } from "../../src/alerts/running_time.ts";
import { RuleWatch } from "../../src/alerts/watch.ts";
import { seeded } from "../support/random.ts";

const DOOR = { topic: "door" };

/** One rule with one device, and storage that has each note at once. */
class Site {
  monotonic = 0;
  wall = 1_800_000_000_000;
  readonly told: AlertMessage[] = [];
  readonly ended: EndedAlert[] = [];
  stored: DeviceNote | undefined;
  time!: RunningTime;
  watch!: RuleWatch;
  #storedTime: TimeNote | undefined;

  constructor(private readonly terms: object) {
    this.kill();
  }

  kill(): void {
    const clock = { monotonic: () => this.monotonic, wall: () => BigInt(this.wall) * 1_000_000n };
    const time = this.time = new RunningTime(clock, this.#storedTime);
    time.listen();
    const note = (_key, content, message) => {
      this.stored = content && JSON.parse(JSON.stringify(content));
      if (message !== undefined) this.told.push(message);
    };
    const terms = { ...this.terms, subjects: [""], sentence: ({ value }) => `it is ${value}` };
    this.watch = new RuleWatch("open", terms, {
      journal: { hasRoom: true, waiting: 0, note },
      history: { add: (alert) => this.ended.push(alert) },
      time,
      log: { info() {} },
      brokerId: "edge",
    });
    if (this.stored === undefined) this.watch.add(DOOR);
    else this.watch.restore(this.stored);
  }

  checkpoint(): void {
    this.watch.checkpoint(0);
    this.#storedTime = this.time.note;
  }

  read(value: number): void {
    this.watch.report(this.watch.find(DOOR)!, value, value > 0);
  }

  pass(ms: number): void {
    this.monotonic += ms;
    this.wall += ms;
    this.watch.tick();
  }
}

/** What happens in one second, before its tick. A number is a mute of so many seconds. */
const events = fc.array(
  fc.oneof(
    { weight: 5, arbitrary: fc.constantFrom("", "opens", "closes") },
    { weight: 1, arbitrary: fc.constantFrom("kill", "checkpoint", "ahead", "back") },
    { weight: 1, arbitrary: fc.constantFrom(0, 3, 8, 20) },
  ),
  { minLength: 60, maxLength: 120 },
);

Deno.test("K31 K32 a mute is quiet, ends with one message by either clock, and changes no history", async () => {
  const seconds = (most: number) => fc.nat(most).map((n) => n * 1_000);
  const rules = fc.record({
    forMs: seconds(2),
    keepFiringForMs: seconds(2),
    repeatIntervalMs: seconds(4),
  });
  let endings = 0;
  const property = fc.property(rules, events, (terms, all) => {
    const [site, unmuted] = [new Site(terms), new Site(terms)];
    let mute: { until: number; from: number; forMs: number } | undefined;
    let [holds, hasSkippedFor] = [false, false];
    for (const [second, event] of all.entries()) {
      const before = site.told.length;
      if (event === "opens" || event === "closes") holds = event === "opens";
      for (const each of [site, unmuted]) {
        if (event === "opens" || event === "closes") each.read(holds ? second + 1 : 0);
        if (event === "kill" || event === "checkpoint") each[event]();
        if (event === "ahead" || event === "back") each.wall += event === "back" ? -60_000 : 5_000;
      }
      if (event === "kill" && mute) mute.from = Math.min(mute.from, site.time.running());
      const isFiring = site.told.at(-1)?.state === "firing";
      if (typeof event === "number") {
        const forMs = event * 1_000;
        assert.equal(site.watch.announcer.mute(DOOR, forMs) !== undefined, isFiring);
        if (isFiring && (mute || forMs > 0)) {
          mute = { until: site.wall + forMs, from: site.time.running(), forMs };
        }
      }
      if (mute?.forMs !== 0) { for (const each of [site, unmuted]) each.pass(1_000); }
      if (mute === undefined) continue;
      const isOver = site.wall >= mute.until || site.time.running() >= mute.from + mute.forMs;
      const { active } = unmuted.watch.find(DOOR)!;
      hasSkippedFor ||= isOver && holds && !active;
      const states = site.told.slice(before).map(({ state }) => state);
      assert.equal(states.length, isOver ? 1 : 0);
      if (!isOver) assert.equal(site.watch.announcer.muteOf(DOOR)!.holds, holds);
      else if (holds || !hasSkippedFor) {
        assert.equal(states[0], holds || active ? "firing" : "resolved");
        endings++;
      }
      if (isOver) mute = undefined;
    }
    if (!hasSkippedFor) assert.deepEqual(site.ended, unmuted.ended);
    const resolutions = unmuted.told.filter(({ state }) => state === "resolved");
    assert.deepEqual(
      unmuted.ended.map(({ until }) => until),
      resolutions.map(({ since }) => Date.parse(since)),
    );
    assert.ok(site.ended.every(({ since, until, text }) => since <= until && /\d\.$/.test(text)));
  });
  await fc.assert(property, { seed: seeded("mute periods").below(2 ** 31), numRuns: 300 });
  assert.ok(endings > 300, `${endings}`);
});

Deno.test("a mute in an old note does not come back for an alert that has fired anew", () => {
  const site = new Site({});
  site.read(1);
  site.watch.announcer.mute(DOOR, 60_000);
  const { mute, firedText, announced } = site.stored!;
  site.watch.announcer.mute(DOOR, 0);
  site.pass(1_000);
  for (const value of [0, 2]) site.read(value);
  Object.assign(site.stored!, { mute, firedText, lastTold: announced.time });
  site.kill();
  site.read(0);
  assert.equal(site.told.at(-1)!.state, "resolved");
  assert.equal(site.ended.at(-1)!.text, "Alert open: it is 2.");
});

Deno.test("the history dates an alert in a gateway's backlog by the gateway's times", () => {
  const site = new Site({ keepFiringForMs: 1_000 });
  const origins = [-90_000, -60_000, -30_000].map((ms) => site.wall + ms);
  for (const [i, origin] of origins.entries()) {
    site.watch.report(site.watch.find(DOOR)!, 1, i === 0, origin);
  }
  const [{ since, until }] = site.ended;
  assert.deepEqual([since, until], [origins[0], origins[1] + 1_000]);
});
