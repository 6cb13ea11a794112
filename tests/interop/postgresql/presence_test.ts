import assert from "node:assert/strict";
import { retainedStates, Watcher } from "../../broker/presence/watcher.ts";
import { WireClient } from "../../support/wire.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("H4.11 a standby reports the clients of the broker that it replaces as offline", async () => {
  const schema = server.schema();
  const member = (node: string, ready: () => Promise<boolean>) =>
    BrokerProcess.start(
      (place) =>
        configurationText(place, {
          url: server.url,
          providerKeys: `schema: ${schema}`,
          broker: `standby: true\npresence: {node: ${node}}`,
        }),
      undefined,
      undefined,
      ready,
    );
  const launched = () => Promise.resolve(true);
  await using one = await member("one", launched);
  await one.line(/the broker is running/);
  await using two = await member("two", launched);
  await two.line(/the broker stands by/);
  const away = { clientId: "away", cleanStart: false, properties: { sessionExpiry: 600 } };
  using before = await Watcher.at(one.port, "$SYS/#", away);
  using _pump = await WireClient.connected(one.port, { clientId: "pump" });
  await before.expectState("pump", "online");
  await one.kill();
  await two.line(/the broker is running/, 60_000);
  assert.equal((await retainedStates(two.port)).pump, "offline");
  using _again = await WireClient.connected(two.port, { clientId: "pump" });
  using after = await Watcher.at(two.port, "$SYS/#", away);
  const end = await after.first("$SYS/brokers/one/clients/pump/disconnected");
  const beginning = await after.first("$SYS/brokers/two/clients/pump/connected");
  assert.ok(after.heard.indexOf(end) < after.heard.indexOf(beginning));
  await after.first("$SYS/presence/clients/pump", ({ node }) => node === "two");
});
