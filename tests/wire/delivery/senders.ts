/** The seven ways in which a message reaches a subscriber, for rules that all of them share. */
import assert from "node:assert/strict";
import { pinged, subscribed } from "../../support/clients.ts";
import type { House } from "../../support/house.ts";
import type { ConnectOptions, PublishOptions } from "../../support/mqtt_bytes.ts";
import type { WireClient } from "../../support/wire.ts";

export const CHANNELS = `
log: {type: append, filter: log/#}
values: {type: latest, filter: values/#}
`;

export interface Sender {
  readonly root: string;
  readonly shared?: true;
  readonly durable?: true;
  /** The messages are published before the SUBSCRIBE, with the RETAIN flag. */
  readonly retained?: true;
}

export const SENDERS = {
  "the broadcast log": { root: "plain", durable: true },
  "the live queue": { root: "plain" },
  "retained values": { root: "plain", retained: true },
  "an append channel": { root: "log" },
  "a latest channel": { root: "values" },
  "a consumer group": { root: "log", shared: true },
  "a shared subscription": { root: "plain", shared: true },
} satisfies Record<string, Sender>;

type Properties = PublishOptions["properties"];

export interface Scene {
  /** Each is published at QoS 1, to a topic that ends with its name, in the order of the names. */
  readonly messages: Readonly<Record<string, { payload?: string; properties?: Properties }>>;
  readonly connect?: ConnectOptions["properties"];
  readonly qos?: 0 | 1;
}

let scenes = 0;

/** Returns a subscriber for whom `sender` has the scene's messages. */
export async function subscriberOf(
  house: House,
  sender: Sender,
  { messages, connect, qos = 1 }: Scene,
): Promise<WireClient> {
  const name = `scene${++scenes}`;
  const filter = `${sender.shared ? `$share/${name}/` : ""}${sender.root}/${name}/#`;
  const properties = { ...connect, sessionExpiry: sender.durable ? 3_600 : undefined };
  const reader = await house.client({ clientId: name, properties });
  using writer = await house.client({ clientId: `${name}-writer` });
  if (!sender.retained) await subscribed(reader, filter, qos);
  for (const [last, { payload = last, properties }] of Object.entries(messages)) {
    const topic = `${sender.root}/${name}/${last}`;
    const retain = sender.retained;
    await writer.publish({ topic, payload, qos: 1, packetId: 1, retain, properties });
    await writer.expectPuback(1);
  }
  if (sender.retained) await subscribed(reader, filter, qos);
  return reader;
}

/** Expects exactly these messages, and acknowledges each. */
export async function receives(reader: WireClient, ...names: string[]): Promise<void> {
  for (const name of names) {
    const { topic, qos, packetId } = await reader.expectPublish();
    assert.equal(topic.split("/").at(-1), name);
    if (qos > 0) await reader.puback(packetId);
  }
  await pinged(reader);
}
