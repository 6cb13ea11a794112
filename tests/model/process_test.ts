/** As `model_test.ts`, with the executable: fewer schedules, over sockets, with SIGKILL. */
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { runOverProcess } from "./over_process.ts";
import { type StorageKind } from "./schedule.ts";

const SEEDS = 2 * CAMPAIGN;
const STORAGES: readonly StorageKind[] = ["sqlite", "memory"];
/** Seeds at once: brokers under a schedule wait more than they work. */
const AT_ONCE = 2;

Deno.test(`I1 I3 I4 I5 I6 I8 I9 I15 I17 I18 hold over SIGKILL in ${SEEDS} schedules a provider`, async () => {
  const first = seeded("schedules over the executable").seed;
  for (let seed = first; seed < first + SEEDS; seed += AT_ONCE) {
    const seeds = Array.from(
      { length: Math.min(AT_ONCE, first + SEEDS - seed) },
      (_, i) => seed + i,
    );
    await Promise.all(
      seeds.flatMap((each) => STORAGES.map((storage) => runOverProcess(each, storage))),
    );
  }
});
