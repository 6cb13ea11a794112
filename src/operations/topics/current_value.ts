import type { OperationsCore } from "../core.ts";

/** Returns the retained message of a topic, or the topic's value in a `latest` channel. */
export async function currentValue({ routes, retained }: OperationsCore, topic: string) {
  const channel = routes.holder(topic);
  if (channel !== undefined && channel.kind !== "latest") return undefined;
  const record = await (channel?.store ?? retained).get(topic);
  return record?.message.payload.length ? record : undefined;
}
