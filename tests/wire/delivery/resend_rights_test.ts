/** Whoever sent a delivery, it is not resent to a client that has lost the right to read it. */
import assert from "node:assert/strict";
import { acl } from "../../auth/support.ts";
import { durable, left, nothingMore, publishedTwice, subscribed } from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { CHANNELS, type Sender, SENDERS } from "./senders.ts";

function deny(house: House, topic: string): void {
  const all = "allow: [write, read]";
  const role = `{topic: plain/#, ${all}}, {channel: log, ${all}}, {channel: values, ${all}}, ` +
    `{topic: ${topic}, deny: [read]}`;
  const text = `roles: {r: [${role}]}\nanonymous: [r]\nwide_filters: narrow`;
  house.broker.access.replace(acl(text, house.configuration));
}

let scenes = 0;

async function isNotResent(house: House, sender: Sender, qos: 1 | 2, unsubscribes: boolean) {
  const name = `scene${++scenes}`;
  const topic = `${sender.root}/${name}/x`;
  const filter = `${sender.shared ? `$share/${name}/` : ""}${sender.root}/${name}/#`;
  deny(house, "plain/other");
  const { client: first } = await durable(house, name);
  using writer = await house.client({ clientId: `${name}-writer` });
  if (!sender.retained) await subscribed(first, filter, qos);
  await publishedTwice(writer, topic, "secret", { retain: sender.retained });
  if (sender.retained) await subscribed(first, filter, qos);
  const { packetId } = await first.expectPublish();
  if (unsubscribes) {
    await first.unsubscribe({ filters: [filter] });
    await first.expect("unsuback");
  }
  await left(first);
  deny(house, topic);
  const { client, present } = await durable(house, name);
  using second = client;
  assert.ok(present);
  if (qos === 2) await second.expectPubrel(packetId);
  await nothingMore(second);
}

// Only a durable session is resumed, and the live queue gives it nothing above QoS 0.
const RESENDING = Object.entries(SENDERS).filter(([name]) => name !== "the live queue");

for (const unsubscribes of [false, true]) {
  const steps = RESENDING.flatMap(([name, sender]) =>
    ([1, 2] as const).map((qos) => [
      `${name}, QoS ${qos}`,
      (house: House) => isNotResent(house, sender, qos, unsubscribes),
    ])
  );
  const title = `a denied delivery is not resent${unsubscribes ? " after an UNSUBSCRIBE" : ""}`;
  rules(title, { channels: CHANNELS }, Object.fromEntries(steps), ["memory"]);
}
