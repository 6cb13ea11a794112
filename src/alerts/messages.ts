/** The topics, payloads and sentences in which alerts are announced. */
import { topicLevelOf } from "../broker/presence/reports.ts";
import type { AlertRule } from "../config/resolve/alerts.ts";
import { writeDuration } from "../config/values/units.ts";
import { quoted, visible } from "../platform/text/visible.ts";
import { utf8Length } from "../storage/record.ts";
import { ALERTS } from "../topics/filter.ts";
import { type DeviceName, meets, type ReadingValue } from "./readings.ts";

/** The payload of an alert's message. */
export interface AlertMessage extends DeviceName {
  readonly state: "firing" | "resolved";
  readonly rule: string;
  readonly value: ReadingValue | null;
  /** When the condition began to hold, or when the alert was resolved, in RFC 3339 form. */
  readonly since: string;
  readonly text: string;
}

/** A longer topic is replaced by its hash, so that the alert's topic fits MQTT and an index. */
const LONGEST_TOPIC_BYTES = 1_024;
const LONGEST_NAME = 300;

/** The alert that counts those beyond the limit has an empty `topic`, and no level for it. */
export function alertTopicOf(rule: string, { topic, by }: DeviceName): string {
  if (topic === "") return ALERTS + rule;
  const levels = utf8Length(topic) > LONGEST_TOPIC_BYTES ? topicLevelOf(topic) : topic;
  return `${ALERTS}${rule}/${levels}${by === undefined ? "" : `/${topicLevelOf(by, true)}`}`;
}

/** Chat services take text in angle brackets for links and mentions, so `text` has none. */
export function alertPayloadOf(message: AlertMessage): Uint8Array {
  const text = message.text.replaceAll("<", "‹").replaceAll(">", "›");
  return new TextEncoder().encode(JSON.stringify({ ...message, text }));
}

export function deviceText({ topic, by }: DeviceName): string {
  const name = by === undefined ? topic : `${by} on ${topic}`;
  return visible(name.length > LONGEST_NAME ? `${name.slice(0, LONGEST_NAME)}...` : name);
}

/** Says why an alert of `rule` fires, or why it no longer does. */
export function sentenceOf(
  rule: AlertRule,
  device: DeviceName & { readonly value?: ReadingValue },
  firing: boolean,
): string {
  const { above, below, silentForMs, forMs } = rule;
  const [name, { value }] = [deviceText(device), device];
  if (silentForMs !== undefined) {
    if (!firing) return `${name} reports again`;
    return `${name} has sent ${rule.value ? `no ${rule.value.name}` : "nothing"} for ${
      writeDuration(silentForMs)
    }`;
  }
  const is = `${rule.value!.name} of ${name} is ${
    typeof value === "string" ? quoted(value) : value
  }`;
  if (!firing || !meets(rule, value!)) return is;
  const lasting = forMs ? ` for ${writeDuration(forMs)}` : "";
  if (rule.equals !== undefined) return lasting ? `${is}, and has been${lasting}` : is;
  return `${is}, ${Number(value) > above! ? `above ${above}` : `below ${below}`}${lasting}`;
}
