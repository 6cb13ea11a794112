/** When a broker salvages and stops, over days of running time. The salvage itself is played. */
import assert from "node:assert/strict";
import {
  Recovery,
  type RecoveryOptions,
  SalvageInterrupted,
} from "../../src/storage/damage/recovery/recovery.ts";
import { settleSwap } from "../../src/storage/damage/recovery/swap.ts";
import { ManualTime, RecordingLog } from "../broker/rig.ts";
import { inDirectory } from "../support/test_folder.ts";

const HOUR = 3_600_000;

async function started(directory: string, options: Partial<RecoveryOptions> = {}) {
  const [path, timers] = [`${directory}/a.db`, new ManualTime()];
  settleSwap(path);
  Deno.writeTextFileSync(path, "data");
  const recovery: Recovery = new Recovery({
    provider: "disk",
    path,
    timers,
    log: new RecordingLog(),
    salvage: (target) => Deno.writeTextFile(target, "saved").then(() => "lost 1 record"),
    foresee: () => undefined,
    restart: () => void (run.stops = true),
    isCutOff: () => false,
    ...options,
  });
  const kinds = () => Array.from(recovery.problems(), ({ kind }) => kind);
  const run = { stops: false, recovery, timers, kinds };
  await recovery.open(() => Promise.resolve());
  return run;
}

/** Restarts a broker that meets damage in every run, until it keeps running. */
async function settled(directory: string, options?: Partial<RecoveryOptions>) {
  for (let restarts = 0; restarts < 100; restarts++) {
    try {
      const run = await started(directory, options);
      run.recovery.foundDamage();
      if (!run.stops) return { run, restarts };
    } catch (error) {
      if (!(error instanceof SalvageInterrupted)) throw error;
    }
  }
  assert.fail("the broker loops");
}

Deno.test("a disk that damages every file gets three salvages, and more after a day of running", () =>
  inDirectory(async (directory) => {
    const { run, restarts } = await settled(directory);
    assert.equal(restarts, 3);
    run.timers.passAtOnce(23 * HOUR);
    assert.deepEqual([run.stops, run.kinds()], [false, ["salvage", "not_salvaged"]]);
    run.timers.passAtOnce(2 * HOUR);
    assert.ok(run.stops);
  }));

Deno.test("a failed salvage causes no second stop, and the next start tries again", () =>
  inDirectory(async (directory) => {
    const { run, restarts } = await settled(directory, {
      salvage: () => Promise.reject(new Error("no")),
    });
    run.timers.passAtOnce(72 * HOUR);
    assert.deepEqual([restarts, run.stops, run.kinds()], [1, false, ["not_salvaged"]]);
    assert.deepEqual((await started(directory)).kinds(), ["salvage"]);
  }));

Deno.test("a salvage that never ends is given up", () =>
  inDirectory(async (directory) => {
    const salvage = () => Promise.reject(new SalvageInterrupted());
    assert.equal((await settled(directory, { salvage })).restarts, 20);
  }));

Deno.test("an unreadable history causes no stop, and the next start salvages", () =>
  inDirectory(async (directory) => {
    for (const text of ["", "\0\0", "null", "[]", '{"reports": [1]}', '{"reports": []}']) {
      Deno.writeTextFileSync(`${directory}/a.db.salvage.json`, text);
      assert.equal((await settled(directory)).restarts, 0);
      assert.deepEqual((await started(directory)).kinds(), ["salvage"]);
    }
  }));

Deno.test("the alert lasts a day of running across restarts, and while a bridge is down", () =>
  inDirectory(async (directory) => {
    (await started(directory)).recovery.foundDamage();
    for (
      const [hours, cutOff, kinds] of [
        [23, false, ["salvage"]],
        [240, true, ["salvage"]],
        [1, false, []],
      ] as const
    ) {
      const run = await started(directory, { isCutOff: () => cutOff });
      run.timers.passAtOnce(hours * HOUR);
      assert.deepEqual(run.kinds(), kinds);
    }
  }));
