import { sparkplugSender } from "./sender.ts";

/**
 * Writes `+` for the kind of message in a Sparkplug topic or filter. A filter with `#` stays, because
 * it would then match nodes as well as devices.
 */
export function filterOfSender(filter: string): string {
  const sender = sparkplugSender(filter);
  if (sender === undefined || filter.endsWith("#")) return filter;
  const others = sender.topicOf(sender.kind === "DATA" ? "BIRTH" : "DATA").split("/");
  return filter.split("/").map((level, i) => level === others[i] ? level : "+").join("/");
}
