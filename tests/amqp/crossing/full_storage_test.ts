/** What a publisher without confirms learns when storage does not take a message for MQTT. */
import assert from "node:assert/strict";
import { subscribed, taken } from "../../support/clients.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";

const CHANNELS = "events: {type: append}\nsmall: {type: append, max_bytes: 1KiB}";
const PERSISTENT = { properties: amqp.PERSISTENT };

Deno.test("T20 a full channel closes the publisher's channel, and blocks nobody", async () => {
  await using house = await AmqpHouse.open({
    channels: CHANNELS,
    limits: "max_message_size: 1KiB",
  });
  using client = await house.client();
  const publish = amqp.publish(1, "amq.topic", "small.a", "x".repeat(600), PERSISTENT);
  await client.send(publish, publish);
  assert.match((await client.expectChannelClose(406)).text, /max_bytes/);
  assert.equal(house.amqp.host.alarm.reason, undefined);
});

for (const [kind, code] of [["disk", 506], ["failed", 541]] as const) {
  Deno.test(`T20 storage that is away stops only a persistent message (${kind})`, async () => {
    await using house = await AmqpHouse.open({ channels: "events: {type: append}" });
    using reader = await house.house.client();
    await subscribed(reader, "events/#", 0);
    using client = await house.client();
    house.house.faults.refuse("submit", kind);
    await client.send(amqp.publish(1, "amq.topic", "events.a", "transient"));
    await client.call(amqp.qos(1, 0), "qos-ok");
    if (kind === "disk") await taken(reader, "events/a", "transient");
    await client.call(amqp.publish(1, "amq.topic", "events.a", "lost", PERSISTENT), "blocked");
    await client.expectClose(code);
  });
}
