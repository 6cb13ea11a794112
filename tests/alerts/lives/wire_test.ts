/** The lives of devices, against two executables. It prints the counts of errors. */
import { CAMPAIGN } from "../../support/campaign.ts";
import { EXECUTABLES } from "./brokers.ts";
import { EXEMPT_KINDS } from "./exemptions.ts";
import { histories } from "./history.ts";
import { play, type Verdict } from "./play.ts";
import { assertNoFault, assertVaried, counts } from "./report.ts";
import { SITUATION_NAMES } from "./situations.ts";

const HISTORIES = 2 + CAMPAIGN;

Deno.test("K17 K19 on the wire, a device is shown as dead when it is dead, and only then", async () => {
  const all: Verdict[] = [];
  for (const history of await histories(HISTORIES)) {
    const verdicts = await play(history, EXECUTABLES);
    await assertNoFault(history, verdicts);
    all.push(...verdicts);
  }
  console.log(counts(all));
  assertVaried(all, [...SITUATION_NAMES, ...EXEMPT_KINDS]);
});
