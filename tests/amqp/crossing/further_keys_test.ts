/** The routing keys in `CC` and `BCC` of a publish to `amq.topic` as MQTT topics. */
import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse } from "../support/house.ts";
import { storedMessages, TX_COMMIT, TX_SELECT, withQueues } from "../support/shortcuts.ts";
import { pinged, subscribed } from "../../support/clients.ts";

const CHANNELS = `
log: {type: append, filter: log/#}
jobs: {type: queue, filter: jobs/#, retry: {max_attempts: 1}}
`;

function publish(key: string, headers: Record<string, amqp.Plain>, body = "stop"): Uint8Array {
  const properties = { ...amqp.PERSISTENT, headers };
  return amqp.publish(1, "amq.topic", key, body, { properties, mandatory: true, split: 100_000 });
}

Deno.test("B11 CC and BCC reach subscribers, channels and jobs, and an AMQP queue only once", async () => {
  await using house = await AmqpHouse.open({ channels: CHANNELS });
  using device = await house.house.client();
  await subscribed(device, "cmd/#", 0);
  using client = await withQueues(house);
  // A receiver of a further key alone satisfies `mandatory`.
  await client.call(publish("nobody", { BCC: ["cmd.z"] }), "ack");
  assert.equal((await device.expect("publish")).topic, "cmd/z");

  await client.declare("all", { durable: true });
  await client.call(amqp.queueBind(1, "all", "amq.topic", "#"), "bind-ok");
  const headers = { CC: ["cmd.b", "cmd.a", "log.1", "$SYS.x"], BCC: ["cmd.c", "jobs.secret"] };
  using inTransaction = await house.client();
  await inTransaction.call(TX_SELECT, "tx.select-ok");
  await client.call(publish("cmd.a", headers), "ack");
  await inTransaction.call(amqp.join(publish("cmd.a", headers), TX_COMMIT), "commit-ok");
  const topics = [];
  for (let i = 0; i < 6; i++) {
    const { topic, properties } = await device.expect("publish");
    assert.doesNotMatch(JSON.stringify(properties), /secret/);
    topics.push(topic);
  }
  assert.deepEqual(topics.sort(), ["cmd/a", "cmd/a", "cmd/b", "cmd/b", "cmd/c", "cmd/c"]);
  await pinged(device);
  await using later = await house.killed();
  assert.deepEqual(storedMessages(later), ["all:stop", "all:stop"]);
  assert.equal(later.provider.queue("jobs").depth(), 2);
  using reader = await later.house.client();
  await subscribed(reader, "log/#", 0);
  for (let i = 0; i < 2; i++) assert.equal((await reader.expect("publish")).topic, "log/1");
});

Deno.test("B11 a further topic that fails, or too many copies, leave nothing in an AMQP queue", async () => {
  await using house = await AmqpHouse.open({ channels: CHANNELS });
  using client = await withQueues(house, { all: {} });
  await client.call(amqp.queueBind(1, "all", "amq.topic", "#"), "bind-ok");
  const CC = Array.from({ length: 100 }, (_, i) => `log.${i}`);
  await client.send(publish("log.a", { CC }, "x".repeat(1_000_000)));
  assert.match((await client.expectChannelClose(406)).text, /100 MQTT topics/);

  using second = await house.client({ properties: {} });
  await second.call(amqp.confirmSelect(1), "select-ok");
  const { provider } = house.amqp.host;
  const { submit } = provider;
  provider.submit = (entry) => {
    provider.submit = submit;
    submit.call(provider, entry);
    house.house.faults.refuse("submit", "failed", 1);
  };
  await second.call(publish("log.a", { CC: ["log.b"] }), "nack");
  assert.deepEqual(await second.drain("all"), []);
  await house.restart();
  assert.deepEqual(storedMessages(house), []);
});
