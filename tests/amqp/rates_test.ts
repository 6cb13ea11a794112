import assert from "node:assert/strict";
import { published } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import * as amqp from "./support/amqp_bytes.ts";
import { AmqpHouse } from "./support/house.ts";

for (const limits of ["publish_rate: 2", "publish_bytes: 100"]) {
  Deno.test(`${limits} is one budget over MQTT and AMQP`, async () => {
    await using both = await AmqpHouse.open({ limits });
    const { house } = both;
    const slowed = (count: number) =>
      until(
        "a wait",
        () => house.lines("a client is over its rate and is read more slowly").length === count,
      );
    using client = await both.client({ user: "" });
    await client.call(amqp.confirmSelect(1), "select-ok");
    const publish = () => client.send(amqp.publish(1, "amq.topic", "t", "x".repeat(60)));
    for (let i = 0; i < 2; i++) {
      await publish();
      assert.equal((await client.next()).name, "ack");
    }
    await publish();
    await slowed(1);
    using device = await house.client();
    const waiting = published(device, "t", "x");
    await slowed(2);
    assert.equal(house.counters.broadcastPublished, 2);
    while (house.counters.broadcastPublished < 4) await house.time.pass(500);
    await waiting;
    assert.equal((await client.next()).name, "ack");
  });
}
