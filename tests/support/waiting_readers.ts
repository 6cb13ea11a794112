/** Durable readers that are away or lag, and the numbered messages that wait for them. */
import assert from "node:assert/strict";
import { left, subscribed, taken } from "./clients.ts";
import { text } from "./house.ts";
import { publishNumbered } from "./numbered.ts";
import { WireClient } from "./wire.ts";

/** A broker in this process or in its own. */
interface Listening {
  readonly port: number;
}

/** Twenty of these fit into 1 MiB. */
export const PICTURE = 50_000;

function resume({ port }: Listening, clientId: string, more = {}): Promise<WireClient> {
  const properties = { sessionExpiry: 86_400, ...more };
  return WireClient.connected(port, { clientId, cleanStart: false, keepAlive: 0, properties });
}

export async function absent(broker: Listening, id: string, filter = id): Promise<void> {
  const client = await resume(broker, id);
  await subscribed(client, filter);
  await left(client);
}

/** The reader has acknowledged a message on the topic `id`, so the broker waits long for it. */
export async function lagging(broker: Listening, id: string, filter = id): Promise<WireClient> {
  const client = await resume(broker, id, { receiveMaximum: 1 });
  await subscribed(client, filter);
  await send(broker, id, 1, 10, -1);
  await taken(client);
  return client;
}

export async function send(
  broker: Listening,
  topic: string,
  count: number,
  bytes = PICTURE,
  first = 0,
) {
  using writer = await WireClient.connected(broker.port, { keepAlive: 0 });
  await publishNumbered(writer, topic, count, bytes, first);
}

/** The reader returns. Resolves to how many it gets of the messages below `end`, the newest in order. */
export async function kept(broker: Listening, id: string, end: number): Promise<number> {
  using client = await resume(broker, id);
  const numbers: number[] = [];
  while (numbers.at(-1) !== end - 1) numbers.push(Number(text(await taken(client))));
  // A message that was in flight is sent again, even if later ones were dropped.
  const newest = numbers[1] > numbers[0] + 1 ? numbers.slice(1) : numbers;
  assert.deepEqual(newest, newest.map((_, n) => end - newest.length + n));
  return numbers.length;
}

/** Publishes ever smaller messages until each size is refused. */
export async function fill(
  { port }: Listening,
  topic: string,
  sizes = [PICTURE, 2_000, 100],
): Promise<void> {
  using writer = await WireClient.connected(port, { keepAlive: 0 });
  for (const bytes of sizes) {
    const message = { topic, payload: "x".repeat(bytes), qos: 1, packetId: 1 };
    do await writer.publish(message); while (!(await writer.expect("puback")).reasonCode);
  }
}

/** Both of these need a `max_bytes` of 12 MiB, and the channel `log`. */
export async function assertFullChannelEvictsNothing(
  broker: Listening,
  filter: string,
  restart: () => Promise<void>,
): Promise<void> {
  await absent(broker, "x", filter);
  await send(broker, "x", 80);
  await fill(broker, "log/x");
  using writer = await WireClient.connected(broker.port);
  await writer.publish({ topic: "x", payload: "80".padEnd(PICTURE), qos: 1, packetId: 1 });
  await writer.expectPuback(1, 0x97);
  await restart();
  assert.equal(await kept(broker, "x", 80), 80);
}

/** Resolves to the number of messages that the abandoned queue has lost. */
export async function assertAbandonedQueueYields(
  broker: Listening,
  filter: string,
  restart: () => Promise<void>,
): Promise<number> {
  await absent(broker, "valve");
  await send(broker, "valve", 1, 10);
  await absent(broker, "x", filter);
  await send(broker, "x", 220);
  await restart();
  await send(broker, "log/x", 100);
  await fill(broker, "log/x");
  assert.equal(await kept(broker, "valve", 1), 1);
  const count = await kept(broker, "x", 220);
  assert.ok(count >= 115 && count <= 126, `${count} messages are left`);
  return 220 - count;
}
