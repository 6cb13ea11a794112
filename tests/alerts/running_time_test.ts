/** The clocks by which alerts count: one while the broker runs, and one while it can hear devices. */
import assert from "node:assert/strict";
import { RunningTime, type TimeNote } from "../../src/alerts/running_time.ts";
import { ManualTime } from "../broker/rig.ts";

function started(clock = new ManualTime(), earlier?: TimeNote) {
  const time = new RunningTime(clock, earlier);
  time.listen();
  const run = (seconds: number, isOutage = false) => {
    for (let n = 0; n < seconds; n++) {
      clock.passAtOnce(1_000);
      time.tick(isOutage);
    }
  };
  return { clock, time, run, shown: () => [time.running(), time.listening()] };
}

Deno.test("an outage counts as running time, but not as silence", () => {
  const { run, shown } = started();
  run(10);
  run(30, true);
  assert.deepEqual(shown(), [40_000, 10_000]);
  run(5);
  run(2, true);
  assert.deepEqual(shown(), [47_000, 15_000]);
});

Deno.test("a process that stood still for more than five seconds has heard nothing meanwhile", () => {
  for (const [stillMs, listenedMs] of [[5_000, 5_000], [5_001, 0]]) {
    const { clock, time, shown } = started();
    clock.passAtOnce(stillMs);
    time.tick(false);
    assert.deepEqual(shown(), [stillMs, listenedMs]);
  }
});

Deno.test("both clocks go on after a restart, and silence waits until devices can connect", () => {
  const { clock, time: before, run } = started();
  run(20);
  run(10, true);
  const { note } = before;
  clock.passAtOnce(3_600_000);

  const time = new RunningTime(clock, note);
  clock.passAtOnce(7_000);
  assert.deepEqual([time.running(), time.listening()], [37_000, 20_000]);
  time.listen();
  clock.passAtOnce(1_000);
  time.tick(false);
  assert.deepEqual([time.running(), time.listening()], [38_000, 21_000]);
});

Deno.test("the silence since a stored row counts only from the last outage or change of routes", () => {
  const { clock, time, run } = started();
  run(5);
  const receivedAt = time.wall();
  run(60);
  assert.equal(time.listenedSince(receivedAt), 60_000);
  run(1, true);
  run(20);
  assert.equal(time.listenedSince(receivedAt), 20_000);
  time.routedSince(clock.monotonic() - 3_000);
  time.routedSince(0);
  assert.equal(time.listenedSince(receivedAt), 3_000);
  assert.equal(time.listenedSince(time.wall() + 1_000), 0);
});

Deno.test("a row from shortly before a stop has the silence of both runs, without the downtime", () => {
  const first = started();
  const beforeOutage = first.time.wall();
  first.run(1, true);
  first.run(10);
  const afterOutage = first.time.wall();
  first.run(30);
  const { note } = first.time;
  first.clock.passAtOnce(3_600_000);

  const { clock, time, run } = started(first.clock, note);
  time.routedSince(clock.monotonic());
  run(5);
  assert.equal(time.listenedSince(afterOutage), 35_000);
  assert.equal(time.listenedSince(beforeOutage), 5_000);
});
