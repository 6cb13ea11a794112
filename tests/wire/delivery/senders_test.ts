/** Each common rule of delivery holds for each of the seven senders, and stalls none of them. */
import assert from "node:assert/strict";
import { acl } from "../../auth/support.ts";
import { nothingMore } from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { CHANNELS, receives, type Sender, SENDERS, subscriberOf } from "./senders.ts";

const THREE = { a: {}, b: {}, c: {} };

const RULES: Record<string, (house: House, sender: Sender) => Promise<void>> = {
  async "every message is sent in order, and counted"(house, sender) {
    const before = house.counters.delivered;
    using reader = await subscriberOf(house, sender, { messages: THREE });
    await receives(reader, "a", "b", "c");
    assert.equal(house.counters.delivered - before, 3);
  },

  async "the subscription limits the QoS"(house, sender) {
    using reader = await subscriberOf(house, sender, { messages: { a: {} }, qos: 0 });
    assert.equal((await reader.expectPublish()).qos, 0);
  },

  async "a full window holds the rest back"(house, sender) {
    const connect = { receiveMaximum: 1 };
    using reader = await subscriberOf(house, sender, { messages: THREE, connect });
    const { packetId } = await reader.expectPublish();
    await nothingMore(reader);
    await reader.puback(packetId);
    await receives(reader, "b", "c");
  },

  async "a message that expires while it waits is dropped"(house, sender) {
    const messages = { ...THREE, b: { properties: { messageExpiry: 5 } } };
    using reader = await subscriberOf(house, sender, { messages, connect: { receiveMaximum: 1 } });
    const { packetId } = await reader.expectPublish();
    await house.time.leap(6_000);
    await reader.puback(packetId);
    await receives(reader, "c");
  },

  async "a packet that is too large is dropped, or ends a channel's reader"(house, sender) {
    const messages = { ...THREE, b: { payload: "x".repeat(500) } };
    const connect = { maximumPacketSize: 300 };
    using reader = await subscriberOf(house, sender, { messages, connect });
    if (!readsChannelAlone(sender)) return await receives(reader, "a", "c");
    await reader.expectPublish();
    await reader.expectClose(0x95);
  },

  async "a denied topic is left out"(house, sender) {
    const all = "allow: [write, read]";
    const role = `{topic: plain/#, ${all}}, {channel: log, ${all}}, {channel: values, ${all}}, ` +
      "{topic: +/+/secret, deny: [read]}";
    const text = `roles: {r: [${role}]}\nanonymous: [r]\nwide_filters: narrow`;
    house.broker.access.replace(acl(text, house.configuration));
    using reader = await subscriberOf(house, sender, { messages: { a: {}, secret: {}, z: {} } });
    await receives(reader, "a", "z");
  },
};

function readsChannelAlone({ root, shared }: Sender): boolean {
  return root !== "plain" && !shared;
}

for (const [rule, test] of Object.entries(RULES)) {
  const steps = Object.entries(SENDERS)
    .map(([name, sender]) => [name, (house: House) => test(house, sender)]);
  rules(rule, { channels: CHANNELS }, Object.fromEntries(steps), ["memory"]);
}
