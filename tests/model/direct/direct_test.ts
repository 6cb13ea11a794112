/**
 * Random scenarios for `broker.session.store_after`. `promises.ts` says what must hold. The same model
 * also runs without the key, which tells a fault of the model from a fault of the direct way.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Window } from "../../../src/broker/session/window.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { run } from "./run.ts";
import { PUBLISH, type Scenario, scenarios } from "./steps.ts";
import { type Switch, SWITCHES } from "./switches.ts";

function parameters(name: string, runs: number) {
  return { seed: seeded(name).seed, numRuns: runs * CAMPAIGN };
}

/** Scenarios in which an earlier broker broke a promise. */
const CASES: Record<string, Scenario> = {
  "the row of an acknowledged direct delivery takes no newer message's identifier after a crash": {
    subscribers: ["plain"],
    steps: [
      { do: "hold", who: 0, holds: true },
      PUBLISH,
      // It is sent as 3, and stored late at offset 1, because the first is delivered.
      PUBLISH,
      { do: "ack", who: 0, pick: 0 },
      { do: "pass", ms: 50 },
      { do: "ack", who: 0, pick: "all" },
      // Offset 2 computes the identifier 3.
      { ...PUBLISH, retain: true },
      { do: "crash", atAnswer: false },
      { do: "return" },
    ],
  },
  "a message that must wait for its row after a crash is resent with DUP": {
    subscribers: ["plain"],
    steps: [
      { do: "hold", who: 0, holds: true },
      PUBLISH,
      // It is sent as 3, and stored late at offset 1, because the first is delivered.
      PUBLISH,
      { do: "ack", who: 0, pick: 0 },
      { do: "pass", ms: 50 },
      { do: "restart" },
      { do: "return" },
      // The crash leaves it without a row, and its offset computes 3 as well. The next waits behind it.
      PUBLISH,
      { ...PUBLISH, by: 1, retain: true, turns: 2 },
      { do: "crash", atAnswer: true },
      { do: "return" },
    ],
  },
  "a burst that reaches a Receive Maximum stays on the stored way": {
    subscribers: ["narrow"],
    steps: [
      { do: "hold", who: 0, holds: true },
      PUBLISH,
      PUBLISH,
      PUBLISH,
      { do: "hold", who: 0, holds: false },
      { do: "pass", ms: 250 },
      PUBLISH,
    ],
  },
};

/**
 * The log reaches the identifier of a direct delivery only after thousands of messages. The cases leave
 * those out, and give each direct delivery the identifier of one of the next offsets.
 */
async function runWithNearIds(scenario: Scenario): Promise<void> {
  const { nextDirectId } = Window.prototype;
  Window.prototype.nextDirectId = function (logEnd) {
    const unstored = this.entries().filter(({ offset }) => offset === 0);
    return this.idOf(logEnd + unstored.length) ?? this.nextId();
  };
  try {
    await run(scenario, true);
  } finally {
    Window.prototype.nextDirectId = nextDirectId;
  }
}

for (const [name, scenario] of Object.entries(CASES)) {
  Deno.test(name, () => runWithNearIds(scenario));
}

Deno.test("I18 order, packet identifiers and PUBACKs hold at each switch between the two ways", async () => {
  const counts = new Map<Switch, number>();
  const covered = (name: Switch) => void counts.set(name, (counts.get(name) ?? 0) + 1);
  const property = fc.asyncProperty(
    fc.noBias(scenarios),
    (scenario) => run(scenario, true, covered),
  );
  await fc.assert(property, parameters("the direct way", 100));
  console.log(counts.entries().map(([name, count]) => `${name}: ${count}`).toArray().join(", "));
  assert.deepEqual(SWITCHES.filter((name) => !counts.has(name)), []);
});

Deno.test("the model of the direct way also holds without store_after", async () => {
  const property = fc.asyncProperty(fc.noBias(scenarios), (scenario) => run(scenario, false));
  await fc.assert(property, parameters("the stored way", 20));
});
