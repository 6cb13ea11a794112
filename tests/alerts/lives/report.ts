/** Counts wrong verdicts, and explains a fault by the smallest history that still has it. */
import assert from "node:assert/strict";
import { IN_PROCESS } from "./brokers.ts";
import { described, type History, type Life } from "./history.ts";
import { isFault, play, type Verdict } from "./play.ts";

function symptomOf({ of, claim, holds, place, wrongIn }: Verdict): string {
  const said = `the ${of} is ${holds ? "not " : ""}${claim}`;
  return `at the ${place}, ${claim === "published" ? "a removed user's Will is published" : said}` +
    ` according to ${wrongIn.join(", ")}`;
}

/** Fails unless every verdict is right or exempt. */
export async function assertNoFault(
  history: History,
  verdicts: readonly Verdict[],
): Promise<void> {
  const faults = verdicts.filter(isFault);
  if (faults.length === 0) return;
  const symptoms = [...Map.groupBy(faults, symptomOf)]
    .map(([symptom, all]) => `  ${new Set(all.map(({ name }) => name)).size} times: ${symptom}`);
  const { troubles, lives: [life] } = await smallest(history, faults[0]);
  const example = `In this history, ${symptomOf(faults[0])}:\n${described(life, troubles)}`;
  assert.fail(`${example}\nAll wrong answers:\n${symptoms.sort().join("\n")}`);
}

/** Fails if one of the situations or exempt kinds has not occurred, or if too much is exempt. */
export function assertVaried(verdicts: readonly Verdict[], names: readonly string[]): void {
  const met = new Set(verdicts.flatMap(({ exempt, situations }) => [exempt, ...situations]));
  assert.deepEqual(names.filter((name) => !met.has(name)), [], "the histories lack these");
  const exempt = verdicts.filter((verdict) => verdict.exempt !== undefined).length;
  assert.ok(exempt < verdicts.length / 3, `${exempt} of ${verdicts.length} verdicts are exempt`);
}

/**
 * Leaves out the other lives, and then each round and each step that the fault does not need. It
 * plays in the test's own process, so a fault that only an executable has keeps its whole life.
 */
async function smallest(whole: History, fault: Verdict): Promise<History> {
  const failing = async (history: History) => {
    const again = (await play(history, IN_PROCESS)).find((verdict) =>
      verdict.round === history.troubles.length - 1 && isFault(verdict) &&
      symptomOf(verdict) === symptomOf(fault)
    );
    return again && { ...history, lives: [history.lives[again.life]] };
  };
  const alone = { ...whole, lives: [whole.lives[fault.life]] };
  let history = withRounds(alone, (round) => round <= fault.round);
  for (let left = fault.round - 1; left > 0; left--) {
    history = await failing(withRounds(history, (round) => round !== left)) ?? history;
  }
  for (;;) {
    const smaller = await failing({ ...history, lives: withOneStepLess(history.lives[0]) });
    if (smaller === undefined) return history;
    history = smaller;
  }
}

function withRounds({ troubles, lives }: History, stays: (round: number) => boolean): History {
  return {
    troubles: troubles.filter((_, round) => stays(round)),
    lives: lives.map((life) => ({
      ...life,
      rounds: life.rounds.filter((_, round) => stays(round)),
    })),
  };
}

function withOneStepLess(life: Life): Life[] {
  return life.rounds.flatMap((steps, round) =>
    steps.map((_, i) => ({ ...life, rounds: life.rounds.with(round, steps.toSpliced(i, 1)) }))
  );
}

/** Returns the counts of errors. Each verdict counts, so a lasting error does in each round. */
export function counts(verdicts: readonly Verdict[]): string {
  const lines = [false, true].map((isExempt) => {
    const some = verdicts.filter(({ exempt }) => (exempt !== undefined) === isExempt);
    const wrong = some.filter(({ wrongIn }) => wrongIn.length > 0);
    const ofAlerts = wrong.filter(({ wrongIn }) => wrongIn.includes("alert"));
    const missed = ofAlerts.filter(({ holds }) => holds).length;
    const published = wrong.filter(({ claim }) => claim === "published").length;
    return `${
      isExempt ? "exempt" : "not exempt"
    }: ${some.length} verdicts, ${missed} missed alerts, ` +
      `${ofAlerts.length - missed} false alerts, ` +
      `${wrong.length - ofAlerts.length - published} right alerts beside a wrong query or Will, ` +
      `${published} Wills of removed users`;
  });
  return lines.join("\n");
}
