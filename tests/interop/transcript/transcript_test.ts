/**
 * A change of the core's structure must change nothing that can be seen. `make transcripts BASELINE=COMMIT`
 * compares today's executable with the commit before such a change.
 */
import assert from "node:assert/strict";
import { releasedCommand } from "../../support/releases.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { transcriptOf } from "./script.ts";

const BASELINE = Deno.env.get("SAGUIN_BASELINE");
const SEEDS = 4 * CAMPAIGN;

Deno.test({
  name: `packets, stored rows and counters are those of ${BASELINE ?? "a baseline"}`,
  ignore: BASELINE === undefined,
  async fn(test) {
    const baseline = releasedCommand(BASELINE!);
    const first = seeded("transcripts").seed;
    for (let seed = first; seed < first + SEEDS; seed++) {
      await test.step(`seed ${seed}`, async () => {
        const before = await transcriptOf(seed, baseline);
        const today = await transcriptOf(seed);
        // A new counter or a new label is no difference.
        const names = new Set(before.counters.map((line) => line.replace(/ \S+$/, "")));
        today.counters = today.counters.filter((line) => names.has(line.replace(/ \S+$/, "")));
        for (const name of Object.keys(before)) {
          assert.deepEqual({ [name]: today[name] }, { [name]: before[name] });
        }
      });
    }
  },
});
