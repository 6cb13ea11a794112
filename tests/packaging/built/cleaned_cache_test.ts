import assert from "node:assert/strict";
import { BrokerProcess, configurationText, executable } from "../../support/broker_process.ts";
import { published } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { within } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

Deno.test("a running broker starts threads and loads features after its cache was cleaned", async () => {
  const text = (place) => configurationText(place, { channels: "events: {type: append}" });
  await using broker = await BrokerProcess.start(text, undefined, (directory) => {
    Deno.mkdirSync(`${directory}/cache`, { mode: 0o700 });
    return ["env", `SAGUIN_CACHE=${directory}/cache`, executable()];
  });
  Deno.removeSync(`${broker.directory}/cache`, { recursive: true });
  using client = await WireClient.connected(broker.port);
  // So much data needs a checkpoint, which has a thread of its own.
  for (let n = 0; n < 60; n++) await published(client, "events/1", "x".repeat(500_000));

  const [port, called] = [freePort(), Promise.withResolvers()];
  await using _receiver = Deno.serve({ hostname: "127.0.0.1", port, onListen() {} }, () => {
    called.resolve();
    return new Response();
  });
  const hook = `{peer: "http://127.0.0.1:${port}/", topics: [{direction: out, filter: "up/#"}]}`;
  broker.configure((place) => `${text(place)}bridges: {hook: ${hook}}\n`);
  broker.signal("SIGHUP");
  await broker.line(/msg="?reloaded/);
  await published(client, "up/1", "x");
  await within("the webhook", called.promise);
  assert.deepEqual(await broker.stop(), { code: 0, signal: null });
  assert.deepEqual(broker.lines.filter((line) => line.includes("level=ERROR")), []);
});
