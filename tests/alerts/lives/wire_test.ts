/** The lives of devices, against two executables. It prints the counts of errors. */
import assert from "node:assert/strict";
import { releasedCommand } from "../../support/releases.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { executables } from "./brokers.ts";
import { EXEMPT_KINDS } from "./exemptions.ts";
import { histories } from "./history.ts";
import { isFault, play, type Verdict } from "./play.ts";
import { assertNoFault, assertVaried, counts } from "./report.ts";
import { SITUATION_NAMES } from "./situations.ts";

const HISTORIES = 2 + CAMPAIGN;
/** The commit of 0.4.0 or 0.5.0, to count the faults of that release instead. */
const BASELINE = Deno.env.get("SAGUIN_BASELINE");
const RELEASE_0_4_0 = "0ae012c6";

Deno.test({
  name: "K17 K19 on the wire, a device is shown as dead when it is dead, and only then",
  ignore: BASELINE !== undefined,
  async fn() {
    const kind = executables();
    const all: Verdict[] = [];
    for (const history of await histories(HISTORIES)) {
      const verdicts = await play(history, kind);
      await assertNoFault(history, verdicts);
      all.push(...verdicts);
    }
    console.log(counts(all));
    assertVaried(all, [...SITUATION_NAMES, ...EXEMPT_KINDS]);
  },
});

Deno.test({
  name: `the same histories show the faults of ${BASELINE ?? "an earlier release"}`,
  ignore: BASELINE === undefined,
  async fn() {
    const kind = executables(releasedCommand(BASELINE!), BASELINE === RELEASE_0_4_0);
    const all: Verdict[] = [];
    for (const history of await histories(HISTORIES)) all.push(...await play(history, kind));
    console.log(counts(all));
    assert.ok(all.some(isFault));
  },
});
