import { answersAsMemory } from "./random_run.ts";
import { sqliteWithoutReaders, sqliteWithReaders } from "./sqlite_subject.ts";
import { CAMPAIGN } from "../../support/campaign.ts";

const SEEDS = 8 * CAMPAIGN;

/** One more seed than those of every run: `SEED=n deno test -A tests/storage/conformance`. */
async function seeds(): Promise<number[]> {
  const asked = (await Deno.permissions.query({ name: "env", variable: "SEED" })).state ===
      "granted"
    ? Deno.env.get("SEED")
    : undefined;
  if (asked !== undefined) return [Number(asked)];
  return Array.from({ length: SEEDS }, (_, i) => i + 1);
}

for (const seed of await seeds()) {
  Deno.test(`memory and sqlite answer alike, seed ${seed}`, () =>
    answersAsMemory(seed % 2 === 0 ? sqliteWithReaders : sqliteWithoutReaders, seed));
}
