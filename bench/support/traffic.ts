/** Ordinary traffic in bulk, for benches that measure the broker's processor time and not their own. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as amqp from "../../tests/amqp/support/amqp_bytes.ts";
import type { AmqpClient } from "../../tests/amqp/support/client.ts";
import { encodePublish, type PublishOptions } from "../../tests/support/mqtt_bytes.ts";
import { type Received, WireClient } from "../../tests/support/wire.ts";

const WINDOW = 1000;
const AT_ONCE = 50;
const PAYLOAD = new Uint8Array(100).fill(120);

export function amqpListener(port: number): string {
  return `amqp: {max_ready: 10000000, listen: {tcp: {address: "127.0.0.1:${port}"}}}`;
}

/** A connection whose session outlives it. */
export function kept(port: number, clientId: string, cleanStart = false): Promise<WireClient> {
  const properties = { sessionExpiry: 86_400 };
  return WireClient.connected(port, { clientId, cleanStart, keepAlive: 0, properties });
}

/** Runs `work` for every number from `from` on and below `to`, fifty at a time. */
export async function forEach(
  from: number,
  to: number,
  work: (i: number) => Promise<unknown>,
): Promise<void> {
  await Promise.all(Array.from({ length: AT_ONCE }, async () => {
    while (from < to) await work(from++);
  }));
}

/** Publishes 100 bytes at QoS 1 for every number from `from` on and below `to`. */
export async function fill(
  port: number,
  from: number,
  to: number,
  topic: (i: number) => string,
  options: Partial<PublishOptions> = {},
): Promise<void> {
  using client = await WireClient.connected(port);
  for (let at = from; at < to; at += WINDOW) {
    const packets = Array.from(
      { length: Math.min(WINDOW, to - at) },
      (_, i) =>
        encodePublish({
          topic: topic(at + i),
          payload: PAYLOAD,
          qos: 1,
          packetId: i + 1,
          ...options,
        }),
    );
    await client.send(Buffer.concat(packets));
    for (let left = packets.length; left > 0;) {
      for (const answer of await client.some()) {
        assert.ok(answer.type === "puback" && answer.reasonCode < 0x80, "a publish was refused");
        left--;
      }
    }
  }
}

/** Takes and acknowledges `count` deliveries. */
export async function receive(
  client: WireClient,
  count: number,
  each?: (delivery: Received<"publish">) => Promise<void> | void,
): Promise<void> {
  while (count > 0) {
    for (const packet of await client.some()) {
      assert.ok(packet.type === "publish", `got a ${packet.type} among deliveries`);
      if (packet.qos > 0) await client.puback(packet.packetId);
      await each?.(packet);
      count--;
    }
  }
}

/** A worker that has subscribed to a queue finishes `count` jobs. */
export function work(worker: WireClient, count: number): Promise<void> {
  return receive(
    worker,
    count,
    ({ properties: { responseTopic, correlationData } }) =>
      worker.publish({ topic: responseTopic!, payload: "ack", properties: { correlationData } }),
  );
}

/** Publishes persistent messages to a durable queue, and returns when they are stored. */
export async function fillQueue(client: AmqpClient, queue: string, count: number): Promise<void> {
  const message = amqp.publish(1, "", queue, PAYLOAD, { properties: amqp.PERSISTENT });
  for (; count > 0; count -= WINDOW) {
    await client.send(Buffer.concat(new Array(Math.min(WINDOW, count)).fill(message)));
    await client.declare(queue, { passive: true });
  }
}
