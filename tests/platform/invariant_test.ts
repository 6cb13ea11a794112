import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { expectReportedErrors } from "../support/invariants.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("a running broker logs each failed invariant once and goes on, and its test hears of it", async () => {
  using reported = expectReportedErrors();
  await using broker = await BrokerProcess.start(
    (place) => configurationText(place, { provider: "memory" }),
    undefined,
    () => [Deno.execPath(), "run", "-A", `${import.meta.dirname}/invariant_main.ts`],
  );
  broker.signal("SIGWINCH");
  await broker.line(/invariant=b/);
  using _client = await WireClient.connected(broker.port, { clientId: "later" });
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
  assert.deepEqual(reported.messages.map((line) => line.replace(/^time=\S+ /, "")), [
    'level=ERROR broker=test msg="an internal invariant does not hold" invariant=a',
    'level=ERROR broker=test msg="an internal invariant does not hold" invariant=b',
  ]);
});
