import assert from "node:assert/strict";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";

Deno.test("a route that can never match fails the check, and keeps no broker from starting", async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { ingest: 'routes: ["$SYS/broker/#:t"]' })
  );
  const { code, stderr } = await runToEnd(["--check-config", broker.configurationPath]);
  assert.equal(code, 1);
  assert.match(stderr, /can never match/);
});
