/**
 * The ledger balances for a file that names only what the site has: its ports, channels, table and
 * bridges. A missing message is excused only if it had expired, or if an alert has counted it.
 */
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile } from "../postgresql/support/server.ts";
import { cutLinks } from "./faults/cut_links.ts";
import { daysPass } from "./faults/days.ts";
import { fullDisk } from "./faults/full_disk.ts";
import { alertIsRead, toldMaxBytes } from "./faults/told_max_bytes.ts";
import { abandoned } from "./features/abandoned.ts";
import { append } from "./features/append.ts";
import { bridge } from "./features/bridge.ts";
import { httpPublishes } from "./features/http_publishes.ts";
import { ingest } from "./features/ingest.ts";
import { latest } from "./features/latest.ts";
import { orders } from "./features/orders.ts";
import { queue } from "./features/queue.ts";
import { retained } from "./features/retained.ts";
import { topics } from "./features/topics.ts";
import { webhooks } from "./features/webhooks.ts";
import { play } from "./play.ts";

const features = [
  ...[topics, retained, append, latest, queue, orders, ingest, bridge],
  ...[httpPublishes, webhooks, abandoned],
];
// A session lasts for 30 days, and the abandoned one is away for 28.
const faults = [
  ...[toldMaxBytes, fullDisk, alertIsRead],
  ...[daysPass(4, 3), cutLinks, daysPass(10), daysPass(3, 2)],
];

const server = await serverOfFile();

for (const provider of ["sqlite", "postgresql"] as const) {
  Deno.test(`the ledger balances through four weeks without an optional key, on ${provider}`, async () => {
    for (let round = 0; round < CAMPAIGN; round++) {
      const { seed } = seeded(`defaults on ${provider}`);
      console.log(await play({ seed, provider, features, faults, hasOnlyDefaults: true }, server));
    }
  });
}
