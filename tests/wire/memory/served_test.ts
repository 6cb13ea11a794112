/** Loads that once took a gigabyte or ended the broker are served under a limit of 450 MiB. */
import assert from "node:assert/strict";
import { peakMib } from "./loads.ts";
import {
  backlog,
  FANOUT,
  firmware,
  NEW_CLIENT_IDS,
  PERSISTENT_SESSION,
  startSite,
} from "./many_receivers.ts";

const LIMIT_MIB = 450;

const LOADS = [
  firmware("retained", "firmware", PERSISTENT_SESSION),
  backlog("slow readers", () => ["events/#"]),
  FANOUT,
  { ...NEW_CLIENT_IDS, receivers: 30_000 },
];

Deno.test("L11 four loads are served by one broker under 450 MiB", async (t) => {
  await using site = await startSite({ limits: `memory: ${LIMIT_MIB}MiB` });
  for (const load of LOADS) {
    await t.step(`${load.name} (${load.receivers})`, async () => {
      using open = new DisposableStack();
      await load.prepare(site, load.receivers);
      // Each load fails if the broker refuses one of its requests.
      await load.run({ ...site, open }, load.receivers);
      const peak = peakMib(site.broker.pid);
      assert.ok(peak < LIMIT_MIB, `the peak was ${peak} MiB`);
    });
  }
});
