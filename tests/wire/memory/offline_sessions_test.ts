import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { left, subscribed } from "../../support/clients.ts";
import { Metrics } from "../../support/metrics.ts";
import { publishNumbered } from "../../support/numbered.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";

Deno.test("the memory account sees the queue of an offline session", async () => {
  const address = `127.0.0.1:${freePort()}`;
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { broker: `operations: {listen: {tcp: {address: "${address}"}}}` })
  );
  using away = await WireClient.connected(broker.port, {
    clientId: "away",
    level: 4,
    cleanStart: false,
  });
  await subscribed(away, "x");
  await left(away);
  using writer = await WireClient.connected(broker.port);
  await publishNumbered(writer, "x", 4_000, 10);
  const metrics = Metrics.parse(await (await fetch(`http://${address}/metrics`)).text());
  // A message takes 50 bytes in the log, and 20 in the queue.
  assert.ok(metrics.get("saguin_memory_held_bytes", { holder: "deliveries" }) >= 4_000 * 70);
});
