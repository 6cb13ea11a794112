/**
 * Whatever keeps the order of each topic treats a client's `connected` and `disconnected` as one
 * topic. Otherwise an old disconnect could follow a new connect.
 */
import { PRESENCE_EVENTS } from "./filter.ts";

/** Returns the topic of the same client's other event, or undefined if `topic` is no event's. */
export function otherEventOf(topic: string): string | undefined {
  if (!topic.startsWith(PRESENCE_EVENTS)) return undefined;
  const client = topic.slice(0, topic.lastIndexOf("/") + 1);
  return client + (topic.endsWith("/connected") ? "disconnected" : "connected");
}

/** Returns a text that is equal for topics whose messages stay in order with each other. */
export function orderKeyOf(topic: string): string {
  return topic.startsWith(PRESENCE_EVENTS) ? topic.slice(0, topic.lastIndexOf("/")) : topic;
}
