/**
 * The ledger balances while messages take all three ways of `store_after`. A seed draws the traffic and
 * the order of the faults. SAGUIN_SEED repeats a run, and a campaign plays fresh seeds.
 */
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile } from "../postgresql/support/server.ts";
import { cutLinks } from "./faults/cut_links.ts";
import { afterEachWay, withEverybody } from "./faults/each_way.ts";
import { fullDisk } from "./faults/full_disk.ts";
import { kill } from "./faults/kill.ts";
import { maxBytes } from "./faults/max_bytes.ts";
import { reload } from "./faults/reload.ts";
import { stop } from "./faults/stop.ts";
import { ordinaryDay } from "./features/ordinary_day.ts";
import { storeAfter } from "./features/store_after.ts";
import { play } from "./play.ts";

const FAULTS = {
  sqlite: [...[kill, stop].map(afterEachWay), ...[reload, fullDisk, maxBytes].map(withEverybody)],
  postgresql: [afterEachWay(kill), ...[stop, cutLinks, fullDisk, maxBytes].map(withEverybody)],
};

const server = await serverOfFile();

for (const provider of ["sqlite", "postgresql"] as const) {
  Deno.test(`I18 the ledger balances on an ordinary day with store_after, on ${provider}`, async () => {
    for (let round = 0; round < CAMPAIGN; round++) {
      const random = seeded(`store_after on ${provider}`);
      const features = [storeAfter, ordinaryDay()];
      const faults = random.shuffled(FAULTS[provider]);
      console.log(await play({ seed: random.seed, provider, features, faults }, server));
    }
  });
}
