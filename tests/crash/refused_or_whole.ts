/** The promise about the destination of a killed command, for every kind of storage. */
import assert from "node:assert/strict";
import { removeIfThere } from "../../src/platform/files.ts";
import type { Outcome } from "../support/broker_process.ts";
import { outcomeOf, OWN_PROCESS } from "../support/in_process.ts";
import { drawSteps, killedAt, stepsOf } from "../support/killed_command.ts";
import type { Random } from "../support/random.ts";

export const UNFINISHED = /has not finished; run it again, or (remove|drop) /;

export interface Destination {
  /** The command that writes it. */
  readonly command: readonly string[];
  /** The lock file of the source. One that a kill has left would change the steps of the next run. */
  readonly sourceLock?: string;
  /** Its `--check-storage`. */
  readonly check: readonly string[];
  /** The other commands that read it. A start is one of them. */
  readonly readers: readonly (readonly string[])[];
  /** False if the command has left no data, and no sign of itself. */
  isBegun(): boolean | Promise<boolean>;
  contents(): unknown;
}

const text = ({ stdout, stderr }: Outcome) => stdout + stderr;

/** Kills the command at seeded steps, each time into a new destination. */
export async function expectRefusedOrWhole(random: Random, next: () => Destination): Promise<void> {
  const undisturbed = next();
  const steps = await stepsOf(undisturbed.command);
  const whole = await undisturbed.contents();
  let refusals = 0;
  for (const step of drawSteps(steps, random)) {
    const { command, sourceLock, check, readers, isBegun, contents } = next();
    const at = `killed at step ${step} of ${steps.length}`;
    if (sourceLock !== undefined) removeIfThere(sourceLock);
    const printed = await killedAt(step, command);
    const checked = await isBegun() ? await outcomeOf(check) : undefined;
    if (checked === undefined) assert.equal(printed, "", `${at}: nothing tells of it`);
    else if (checked.code !== 0) {
      assert.match(text(checked), UNFINISHED, at);
      // The readers that need a process are slow, so they try only the first refusal.
      const isFirst = refusals++ === 0;
      for (const reader of readers.filter(([flag]) => isFirst || !OWN_PROCESS.includes(flag))) {
        const read = await outcomeOf(reader);
        assert.match(text(read), UNFINISHED, `${at}: ${reader}`);
        assert.equal(read.code, 1, `${at}: ${reader}`);
      }
    } else assert.deepEqual(await contents(), whole, `${at}: it passes for whole`);
    const again = await outcomeOf(command);
    assert.equal(again.code, checked?.code === 0 ? 1 : 0, `${at}: ${text(again)}`);
    assert.deepEqual(await contents(), whole, at);
  }
  assert.ok(refusals > 0, "no kill fell into the work");
}

/** The commands that start a broker with the configuration, and that check whether it would. */
export function startsOf(file: string): string[][] {
  return [["--config", file], ["--check-config", file, "--strict"]];
}
