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

/**
 * A reader lags at a restart and stays away, while a channel fills storage with a `max_bytes` of 12 MiB.
 * The broker needs the channel `log`.
 */
export async function assertRestoredBacklogYields(
  broker: Listening,
  filter: string,
  restart: () => Promise<void>,
): Promise<void> {
  await absent(broker, "valve");
  await send(broker, "valve", 1, 10);
  using _reader = await lagging(broker, "x", filter);
  await send(broker, "x", 100);
  await restart();
  await send(broker, "log/x", 155);
  assert.equal(await kept(broker, "valve", 1), 1);
  const count = await kept(broker, "x", 100);
  assert.ok(count >= 65 && count <= 82, `${count} messages are left`);
}
