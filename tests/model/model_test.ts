/**
 * Random schedules against a broker in this process, on both providers, with a model that knows what was
 * promised (`model.ts` says which invariant is asserted where). A schedule that breaks a promise is shrunk
 * and written below run/; what was a defect stays in cases/, and is carried out for ever.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { rounds } from "../support/campaign.ts";
import { Random, seeded } from "../support/random.ts";
import { EARLY_WAYS, InProcessBroker, type Way } from "./in_process_broker.ts";
import { type Failure, Runner } from "./runner.ts";
import { draw, PROMPT_BROADCASTS, type Schedule, type StorageKind } from "./schedule.ts";
import { shrink } from "./shrink.ts";

const SEEDS = rounds(30, 100);
const CASES = new URL("./cases/", import.meta.url);
const FOUND = new URL("../../run/model/", import.meta.url);
const STORAGES: readonly StorageKind[] = ["sqlite", "memory"];

/** @param ways gets the number of publishes that took each way of `store_after` */
async function run(schedule: Schedule, ways?: Record<Way, number>): Promise<Failure | undefined> {
  await using testBroker = await InProcessBroker.open(schedule.storage);
  const failure = await Runner.run(testBroker, schedule);
  if (ways !== undefined) { for (const way of EARLY_WAYS) ways[way] += testBroker.took(way); }
  return failure;
}

/** A schedule that an earlier broker broke a promise in, or an earlier model thought so. */
interface Case {
  /** What was wrong. */
  readonly defect: string;
  readonly steps: Schedule["steps"];
}

for (const entry of Deno.readDirSync(CASES)) {
  const { defect, steps }: Case = JSON.parse(
    Deno.readTextFileSync(new URL(entry.name, CASES)),
  );
  for (const storage of STORAGES) {
    Deno.test(`${entry.name} on ${storage}: no longer ${defect}`, async () => {
      const failure = await run({ storage, steps });
      if (failure !== undefined) throw new Error(`${failure.rule}: ${failure.message}`);
    });
  }
}

for (const storage of STORAGES) {
  Deno.test(`invariants 1, 3, 4, 5, 6, 8, 9, 15, 17, 18 hold in ${SEEDS} schedules on ${storage}`, async () => {
    const first = seeded(`schedules on ${storage}`).seed;
    for (let seed = first; seed < first + SEEDS; seed++) {
      const schedule = draw(new Random(seed), storage);
      const failure = await run(schedule);
      if (failure !== undefined) throw new Error(await told(seed, schedule, failure));
    }
  });
}

Deno.test("the invariants hold while messages take the direct and the late way of store_after", async () => {
  const first = seeded("schedules of prompt broadcasts").seed;
  const ways = { direct: 0, stored_late: 0 };
  for (let seed = first; EARLY_WAYS.some((way) => ways[way] < SEEDS); seed++) {
    assert.ok(seed < first + 5 * SEEDS, `too few messages take each way: ${JSON.stringify(ways)}`);
    const schedule = draw(new Random(seed), "sqlite", 60, PROMPT_BROADCASTS);
    const failure = await run(schedule, ways);
    if (failure !== undefined) throw new Error(await told(seed, schedule, failure));
  }
  console.log("ways of store_after:", ways);
});

/** The shortest schedule that fails alike, and where it was put. */
async function told(seed: number, schedule: Schedule, { rule }: Failure): Promise<string> {
  const short = await shrink(schedule, rule, run);
  const failure = await run(short);
  Deno.mkdirSync(FOUND, { recursive: true });
  const path = fileURLToPath(new URL(`${rule}-${seed}.json`, FOUND));
  const defect = failure?.message ?? "";
  const { steps } = short;
  Deno.writeTextFileSync(path, JSON.stringify({ defect, steps }, null, 2) + "\n");
  return `SAGUIN_SEED=${seed} breaks ${rule}: ${defect}\n` +
    steps.map((step) => `  ${JSON.stringify(step)}`).join("\n") +
    `\nis in ${path}; once it is fixed, it belongs into tests/model/cases/`;
}
