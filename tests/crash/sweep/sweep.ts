/** Runs trials against a gateway and its centre. */
import assert from "node:assert/strict";
import { temporaryPlace } from "../../support/broker_process.ts";
import { filledFleet } from "./fleet.ts";
import { isWrong, missingOf, type Outcome, OUTCOMES, verdictOf } from "./outcome.ts";
import { type Trial, trialsOf } from "./pages.ts";
import { supervised } from "./supervisor.ts";
import { blockTrials } from "./blocks.ts";

export interface Result extends Trial {
  readonly outcome: Outcome;
}

/** Fills a gateway, and runs the trials that `choose` takes from all that its file has. */
export async function sweep(seed: number, choose: (all: Trial[]) => Trial[]): Promise<Result[]> {
  await using fleet = await filledFleet();
  const trials = choose([
    ...trialsOf(fleet.gateway.database, fleet.earlier, seed),
    ...blockTrials(fleet, seed),
  ]);

  const sound = await supervised(fleet);
  assert.deepEqual([sound.state, sound.why, sound.problems], ["serves", undefined, []]);
  assert.deepEqual(missingOf(sound), []);
  assert.deepEqual(sound.arrivals.filter((one) => isWrong(one, sound.ledger, [])), []);

  const results = [];
  for (const trial of trials) {
    const run = await supervised(fleet, trial);
    const { outcome, detail } = verdictOf(trial, run, sound.arrivals);
    results.push({ ...trial, outcome });
    const evidence = [...run.problems];
    if (!OUTCOMES[outcome]) evidence.push(...run.log.slice(0, 12), `The file is ${kept(trial)}`);
    console.log(
      [`${trial.name}: ${outcome}${detail && `: ${detail}`}`, ...evidence].join("\n    "),
    );
  }
  return results;
}

/** Ids and times differ from run to run, so only the file itself repeats a trial exactly. */
function kept({ page, damage, file, log }: Trial): string {
  const path = `${temporaryPlace().directory}/${page}-${damage}.db`;
  Deno.writeFileSync(path, file());
  if (log !== undefined) Deno.writeFileSync(`${path}-wal`, log);
  return path;
}
