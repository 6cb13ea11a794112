/** What some client libraries need in order to come back and get their messages. */
import assert from "node:assert/strict";
import { Admission } from "../../../src/listeners/admission.ts";
import { MqttListener } from "../../../src/mqtt/listeners/listener.ts";
import { webSocketClient } from "../../mqtt/listeners/clients.ts";
import { published, subscribed } from "../../support/clients.ts";
import { House } from "../../support/house.ts";

Deno.test("announce_stop: false leaves out the DISCONNECT of a stop, and no other", async () => {
  await using house = await House.open({ provider: "memory", mqtt: "announce_stop: false" });
  using first = await house.client({ clientId: "device" });
  using second = await house.client({ clientId: "device" });
  await first.expectClose(0x8e);
  await house.broker.stopSessions();
  await second.expectClose();
});

Deno.test("a stop has closed the port before it ends connections, so no quick return is reset", async () => {
  await using house = await House.open({ provider: "memory" });
  const listener = new MqttListener(house.configuration.mqtt.listeners[0]);
  listener.bind();
  const port = Number(listener.address.split(":")[1]);
  listener.serve(house.broker, {}, new Admission(1));
  listener.stopAccepting();
  await listener.finishAccepted(1_000);
  assert.doesNotThrow(() => Deno.listen({ hostname: "127.0.0.1", port }).close());
});

async function durableWebSocket(house: House, clientId: string) {
  const client = await webSocketClient(house.port);
  await client.connect({ clientId, cleanStart: false, properties: { sessionExpiry: 600 } });
  await client.expectConnack();
  return client;
}

for (const [clientId, waitMs] of [["panel", 500], ["nodered1", 10_000]] as const) {
  Deno.test(`over WebSocket, ${clientId}'s backlog waits for a packet or for ${waitMs} ms`, async () => {
    await using house = await House.open({
      provider: "memory",
      listen: "ws: {address: 127.0.0.1:0}",
      mqtt: 'single_identifier_for: ["nodered*"]',
    });
    using first = await durableWebSocket(house, clientId);
    await subscribed(first, "door");
    await first.disconnect();
    await house.away(clientId);
    using sensor = await durableWebSocket(house, "sensor");
    await published(sensor, "door", "open");

    using silent = await durableWebSocket(house, clientId);
    await silent.expectSilence(20);
    await house.time.pass(waitMs - 1);
    await silent.expectSilence(20);
    await house.time.pass(1);
    await silent.expectPublish("door", "open");

    // The message was not acknowledged. Its resend waits too, but not beyond the connection's end.
    using replaced = await durableWebSocket(house, clientId);
    await replaced.expectSilence(20);
    using talking = await durableWebSocket(house, clientId);
    await replaced.expectPublish("door", "open");
    await replaced.expectClose(0x8e);
    await talking.expectSilence(20);
    await talking.pingreq();
    await talking.expectPublish("door", "open");
  });
}
