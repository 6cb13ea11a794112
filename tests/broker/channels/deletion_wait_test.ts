import assert from "node:assert/strict";
import {
  DeletionWait,
  JOBS_A_WAIT,
  LONGEST_WAIT_MS,
} from "../../../src/broker/channels/queue/deletion_wait.ts";
import { JobOutcomes } from "../../../src/broker/channels/queue/outcomes.ts";
import { ManualTime, quiet, RecordingLog } from "../rig.ts";

function quickWorker() {
  const time = new ManualTime();
  const context = { clock: time, timers: time, log: new RecordingLog() };
  const deleted = [];
  const store = { resolve: (offer) => Promise.resolve(deleted.push(offer)) };
  const outcomes = new JobOutcomes("jobs", store, undefined, context);
  /** Returns how many jobs were deleted meanwhile. */
  const finish = async (jobs, worker = "a", mayWait = true) => {
    while (jobs-- > 0) outcomes.track(outcomes.resolve({ offer: {}, worker }, mayWait));
    await quiet();
    return deleted.splice(0).length;
  };
  return { time, outcomes, finish };
}

const ENDS = {
  "enough jobs": [({ finish }) => finish(JOBS_A_WAIT - 3), JOBS_A_WAIT],
  "the last job": [({ finish }) => finish(1, "a", false), 4],
  "another worker's job": [({ finish }) => finish(1, "b"), 4],
  "the time limit": [({ time, finish }) => time.pass(LONGEST_WAIT_MS).then(() => finish(0)), 3],
  "a reply or a stop": [({ outcomes, finish }) => outcomes.settled().then(() => finish(0)), 3],
};
for (const [name, [end, deleted]] of Object.entries(ENDS)) {
  Deno.test(`the deletions of a quick worker wait until ${name}`, async () => {
    const rig = quickWorker();
    assert.equal(await rig.finish(JOBS_A_WAIT + 3), JOBS_A_WAIT);
    assert.equal(await end(rig), deleted);
  });
}

Deno.test("a worker that awaits each confirmation is hardly ever made to wait", async () => {
  const time = new ManualTime();
  const wait = new DeletionWait({ clock: time, timers: time });
  for (let job = 0; job < 20_000; job++) {
    if (wait.add("a", true) !== undefined) await time.pass(LONGEST_WAIT_MS);
  }
  assert.ok(time.monotonic() - new ManualTime().monotonic() <= 10 * LONGEST_WAIT_MS);
});
