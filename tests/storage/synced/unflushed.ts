/** Leaves records committed and unflushed on a stalled card. */
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import { CardSite } from "./site.ts";

const CHANNELS = "events: {type: append}\nstate: {type: latest}\n" +
  "work: {type: queue, retry: {max_attempts: 1}}";

export function startSite(bridges?: object, files?: Map<string, Uint8Array>): Promise<CardSite> {
  const more = bridges && `bridges: ${JSON.stringify(bridges)}`;
  return CardSite.start({ channels: CHANNELS, more }, files);
}

export function nextOffset(site: CardSite, channel: string): number {
  return site.broker.routes.channel(channel)!.store.next();
}

/** Publishes into the channel that the topic's first level names, and waits only for the commit. */
export async function commit(
  site: CardSite,
  topic: string,
  payload: string,
  qos = 0,
): Promise<WireClient> {
  const [channel] = topic.split("/");
  const offset = nextOffset(site, channel);
  const client = await site.client("", undefined, 0, {});
  await client.publish({ topic, payload, qos });
  await until("the commit", () => nextOffset(site, channel) > offset);
  return client;
}

/** Flushes all that a stalled card has held up. */
export async function flush(site: CardSite): Promise<void> {
  site.card.resume();
  await site.flush();
}

/** Publishes on an ordinary topic, for which nothing is stored, so that what was due comes before it. */
export async function mark(site: CardSite): Promise<void> {
  // The site has one connection for reads, so those that have begun end before this one.
  await site.broker.retained.get("plain/mark");
  const client = await site.client("", undefined, 0, {});
  await client.publish({ topic: "plain/mark", payload: "mark" });
}
