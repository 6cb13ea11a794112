/**
 * Damages one page or block of a gateway's files at a time, and runs the gateway against its centre.
 *
 * `make sweep` tries all pages, and `make sweep PAGES=57:flip,positions` the chosen ones. Any other
 * run tries a sample. The seed decides the flipped bits and the sample.
 */
import assert from "node:assert/strict";
import { type Random, seeded } from "../../support/random.ts";
import { OUTCOMES } from "./outcome.ts";
import { chosenTrials, DAMAGES, damagesIn, PAGE_DAMAGES, type Trial } from "./pages.ts";
import { type Result, sweep } from "./sweep.ts";

const PAGES = Deno.env.get("SAGUIN_PAGES");

/**
 * Takes each error of a block once, and each damage of a page once in the backlog and once elsewhere.
 * Zeros elsewhere are left out to save time, since SQLite notices them itself.
 *
 * The older pages of records have reached their readers, so their loss would prove nothing. A flip
 * goes to an overflow page, where it changes a payload that only the checksum guards.
 */
function sample(trials: readonly Trial[], random: Random): Trial[] {
  const isOfBacklog = ({ owner }: Trial) => /records|channels/.test(owner);
  const ofBlocks = ["lasting", "passing"].map((kind) =>
    trials.filter(({ damage }) => damage === kind)
  );
  return PAGE_DAMAGES.flatMap((damage) => {
    const alike = trials.filter((trial) => trial.damage === damage);
    const type = damage === "flip" ? "overflow" : "leaf";
    const records = alike.filter(({ owner, pagetype }) => owner === "records" && pagetype === type);
    const backlog = damage === "previous"
      ? alike.filter(isOfBacklog)
      : records.slice(records.length >> 1);
    return [backlog, alike.filter((trial) => !isOfBacklog(trial))]
      .map((part) => random.pick(part));
  }).filter((trial) => trial.damage !== "zeros" || isOfBacklog(trial))
    .concat(ofBlocks.flatMap((alike) => alike.length > 0 ? random.pick(alike) : []));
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
