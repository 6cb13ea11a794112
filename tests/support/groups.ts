/** What the tests of consumer groups share. They read the channel `log`. */
import assert from "node:assert/strict";
import { durable, nothingMore, published, subscribed, takenAll } from "./clients.ts";
import { type House, text } from "./house.ts";
import type { WireClient } from "./wire.ts";

export async function member(
  house: House,
  clientId: string,
  filter: string,
  { qos = 1, expiry = 0, window = 100 } = {},
): Promise<WireClient> {
  const { client } = await durable(house, clientId, {
    expiry,
    keepAlive: 0,
    properties: { receiveMaximum: window },
  });
  await subscribed(client, filter, qos);
  return client;
}

export async function written(house: House, topic: string, ...payloads: string[]): Promise<void> {
  using writer = await house.client({ clientId: "" });
  for (const payload of payloads) await published(writer, topic, payload);
}

/** Exactly these come next, and are acknowledged. */
export async function gets(client: WireClient, ...payloads: string[]): Promise<void> {
  assert.deepEqual((await takenAll(client, payloads.length)).map(text), payloads);
  await nothingMore(client);
}

/** At QoS 0, so that the reply is all that answers it. */
export async function sought(client: WireClient, payload: string, group?: string): Promise<string> {
  const properties = {
    userProperties: group === undefined ? [] : [["saguin-group", group] as const],
  };
  await client.publish({ topic: "$saguin/consumer/log/seek", payload, qos: 0, properties });
  return text(await client.expectPublish("$saguin/consumer/log/seek/reply"));
}

export function lagOf(house: House, name: string) {
  return [...house.broker.groups.readers()].find(({ group }) => group.name === name)?.lag;
}
