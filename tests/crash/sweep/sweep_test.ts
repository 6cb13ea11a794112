/**
 * Damages one page of a gateway's file at a time, and runs the gateway against its centre.
 *
 * `make sweep` tries all pages, and `make sweep PAGES=57:flip,positions` the chosen ones. Any other
 * run tries a sample. The seed decides the flipped bits and the sample.
 */
import assert from "node:assert/strict";
import { temporaryPlace } from "../../support/broker_process.ts";
import { type Random, seeded } from "../../support/random.ts";
import { filledFleet } from "./fleet.ts";
import { isWrong, missingOf, type Outcome, OUTCOMES, verdictOf } from "./outcome.ts";
import { chosenTrials, DAMAGES, damagesIn, type Trial, trialsOf } from "./pages.ts";
import { supervised } from "./supervisor.ts";

const PAGES = Deno.env.get("SAGUIN_PAGES");

interface Result extends Trial {
  readonly outcome: Outcome;
}

/**
 * Takes each damage once in the backlog and once elsewhere. Zeros elsewhere are left out to save time,
 * since SQLite notices them itself.
 *
 * The older pages of records have reached their readers, so their loss would prove nothing. A flip
 * goes to an overflow page, where it changes a payload that only the checksum guards.
 */
function sample(trials: readonly Trial[], random: Random): Trial[] {
  const isOfBacklog = ({ owner }: Trial) => /records|channels/.test(owner);
  return DAMAGES.flatMap((damage) => {
    const alike = trials.filter((trial) => trial.damage === damage);
    const type = damage === "flip" ? "overflow" : "leaf";
    const records = alike.filter(({ owner, pagetype }) => owner === "records" && pagetype === type);
    const backlog = damage === "previous"
      ? alike.filter(isOfBacklog)
      : records.slice(records.length >> 1);
    return [backlog, alike.filter((trial) => !isOfBacklog(trial))]
      .map((part) => random.pick(part));
  }).filter((trial) => trial.damage !== "zeros" || isOfBacklog(trial));
}

function countsOf(results: readonly Result[]): string {
  const line = (cells: readonly (string | number)[], name: string) =>
    `${cells.map((cell) => String(cell).padStart(9)).join("")}  ${name}`;
  const counted = (some: typeof results, name: string) =>
    line([
      ...DAMAGES.map((damage) => some.filter((one) => one.damage === damage).length),
      some.length,
    ], name);
  return [
    line([...DAMAGES, "all"], "outcome"),
    ...Object.keys(OUTCOMES).map((name) =>
      counted(results.filter(({ outcome }) => outcome === name), name)
    ),
    counted(results, "trials"),
  ].join("\n");
}

/** Fills a gateway, and runs the trials that `choose` takes from all that its file has. */
async function sweep(seed: number, choose: (all: Trial[]) => Trial[]): Promise<Result[]> {
  await using fleet = await filledFleet();
  const trials = choose(trialsOf(fleet.gateway.database, fleet.earlier, seed));

  const sound = await supervised(fleet);
  assert.deepEqual([sound.state, sound.why, sound.problems], ["serves", undefined, []]);
  assert.deepEqual(missingOf(sound), []);
  assert.deepEqual(sound.arrivals.filter((one) => isWrong(one, sound.ledger, [])), []);

  const results = [];
  for (const trial of trials) {
    const run = await supervised(fleet, trial.file());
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
function kept({ page, damage, file }: Trial): string {
  const path = `${temporaryPlace().directory}/${page}-${damage}.db`;
  Deno.writeFileSync(path, file());
  return path;
}

/** Each damage has a gateway of its own, so that they can run side by side. */
async function sweepChosen(seed: number, choice: string): Promise<Result[]> {
  const sweeps = damagesIn(choice).map((damage) =>
    sweep(seed, (all) => chosenTrials(all, choice).filter((trial) => trial.damage === damage))
  );
  // A sweep that fails must not leave the others' brokers running.
  await Promise.allSettled(sweeps);
  return (await Promise.all(sweeps)).flat();
}

Deno.test("a damaged page never stops a gateway, changes a message or loses a record in silence", async () => {
  const random = seeded("sweep");
  const results = PAGES === undefined
    ? await sweep(random.seed, (all) => sample(all, random))
    : await sweepChosen(random.seed, PAGES);
  console.log(countsOf(results));
  const failed = results.filter(({ outcome }) => !OUTCOMES[outcome]);
  const pages = failed.map(({ page, damage }) => `${page}:${damage}`).join();
  assert.ok(
    failed.length === 0,
    `repeat with SAGUIN_SEED=${random.seed} make sweep PAGES=${pages}`,
  );
});
