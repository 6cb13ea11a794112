/** What many tests of queues do on channel 1, in a word. */
import { propertiesJson } from "../../../src/amqp/management/json.ts";
import { until } from "../../support/wait.ts";
import * as amqp from "./amqp_bytes.ts";
import type { AmqpClient, Received } from "./client.ts";
import type { AmqpHouse } from "./house.ts";

export type Args = Record<string, amqp.Plain>;

export const TX_SELECT = amqp.method(1, 90, 10);
export const TX_COMMIT = amqp.method(1, 90, 20);

export function deadTo(queue: string): Args {
  return { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue };
}

export async function declareAll(client: AmqpClient, queues: Record<string, Args>): Promise<void> {
  for (const [name, args] of Object.entries(queues)) {
    await client.declare(name, { durable: true, args });
  }
}

/** A confirming client that has declared these durable queues. */
export async function withQueues(
  house: AmqpHouse,
  queues: Record<string, Args> = {},
): Promise<AmqpClient> {
  const client = await house.client();
  await client.call(amqp.confirmSelect(1), "select-ok");
  await declareAll(client, queues);
  return client;
}

export function persistent(queue: string, body: string, more: amqp.Properties = {}): Uint8Array {
  return amqp.publish(1, "", queue, body, { properties: { ...amqp.PERSISTENT, ...more } });
}

/** Takes the first message and rejects it. */
export async function reject(
  client: AmqpClient,
  queue: string,
  requeue = false,
): Promise<Received> {
  const got = await client.call(amqp.get(1, queue), "get-ok");
  await client.send(amqp.reject(1, got.delivery, requeue));
  await client.call(amqp.qos(1, 0), "qos-ok");
  return got;
}

export function holds(house: AmqpHouse, queue: string, count: number): Promise<unknown> {
  return until(
    `${count} in ${queue}`,
    () => house.amqp.host.queues.get(queue)!.messageCount === count,
  );
}

/** `queue:body` of every stored message. */
export function storedMessages(house: AmqpHouse): unknown[] {
  return house.rows(
    `SELECT name || ':' || CAST(body AS TEXT) AS m FROM amqp_msg JOIN amqp_queue ON id = queue_id
     ORDER BY seq`,
  ).map(({ m }) => m);
}

export function propertiesIn({ properties }: Received): Record<string, unknown> {
  return propertiesJson({
    exchange: "",
    routingKey: "",
    content: properties!,
    propertyBytes: properties!.length,
  });
}

/** Sets the one policy that matches all queues. An undefined `definition` deletes the policy. */
export async function setPolicy(house: AmqpHouse, definition: Args | undefined): Promise<void> {
  const { hosts, host } = house.amqp;
  const { policies } = host.definitions;
  if (definition === undefined) await hosts.undefine(host, policies, "all");
  else await hosts.define(host, policies, "all", { pattern: "", definition });
}
