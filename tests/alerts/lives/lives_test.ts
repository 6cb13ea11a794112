/** The lives of devices, against a gateway and a centre in the test's own process. */
import { CAMPAIGN } from "../../support/campaign.ts";
import { IN_PROCESS } from "./brokers.ts";
import { histories } from "./history.ts";
import { play, type Verdict } from "./play.ts";
import { assertNoFault, assertVaried } from "./report.ts";
import { SITUATION_NAMES } from "./situations.ts";

Deno.test("K17 K19 a device is shown as dead when it is dead, and only then", async () => {
  const all: Verdict[] = [];
  for (const history of await histories(CAMPAIGN)) {
    const verdicts = await play(history, IN_PROCESS);
    await assertNoFault(history, verdicts);
    all.push(...verdicts);
  }
  assertVaried(all, SITUATION_NAMES);
});
