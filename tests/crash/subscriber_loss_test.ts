import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { subscribed } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("a drop just before SIGKILL raises its alert after the start", async () => {
  const limits = "max_message_size: 32KiB\nsession_queue_bytes: 64KiB\nburst_bytes: 0";
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { limits, alerts: "broker: true" })
  );
  using reader = await WireClient.connected(broker.port, {
    level: 4,
    clientId: "reader",
    cleanStart: false,
  });
  await subscribed(reader, "a");
  await reader.disconnect();
  using device = await WireClient.connected(broker.port);
  for (let packetId = 1; packetId <= 9; packetId++) {
    await device.publish({ topic: "a", payload: "x".repeat(10_000), qos: 1, packetId });
    await device.expectPuback(packetId);
  }
  await broker.restart("kill");
  using phone = await WireClient.connected(broker.port);
  const filter = "$SYS/alerts/broker/subscriber_loss/process";
  await subscribed(phone, filter, 0);
  const { payload } = await phone.expect("publish");
  assert.match(JSON.parse(new TextDecoder().decode(payload)).text, /messages? to a full queue/);
});
