/** Random histories of readers, on a channel and on ordinary topics. `rules.ts` says what must hold. */
import assert from "node:assert/strict";
import { EARLY_WAYS } from "../model/in_process_broker.ts";
import { rounds } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { histories } from "./histories.ts";
import { checkHistories, playInProcess } from "./in_process.ts";
import { REASONS } from "./rules.ts";

/** A file with the history that a failure printed, to play instead of the random ones. */
const FILE = Deno.env.get("SAGUIN_HISTORY");

for (const [provider, runs] of [["sqlite", 50], ["memory", 50]] as const) {
  Deno.test(`a channel on ${provider} gives a reader all that ordinary topics give it`, async () => {
    if (FILE !== undefined) {
      const { report } = await playInProcess(JSON.parse(Deno.readTextFileSync(FILE)), provider);
      return assert.ok(report === undefined, report);
    }
    const { seed } = seeded(`twin readers on ${provider}`);
    const numRuns = rounds(runs, 5 * runs);
    const counts = await checkHistories(histories, provider, { seed, numRuns });
    console.log("messages by reason and way:", Object.fromEntries(counts));
    assert.deepEqual(REASONS.filter((reason) => !counts.has(reason)), []);
    // A memory provider writes nothing, so no publish waits there.
    if (provider === "sqlite") assert.deepEqual(EARLY_WAYS.filter((way) => !counts.get(way)), []);
  });
}
