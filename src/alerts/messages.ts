/** The topics and payloads in which alerts are announced. */
import { topicLevelOf } from "../broker/topic_level.ts";
import { claimsOf, type DeviceEntry } from "../config/resolve/devices.ts";
import { writeDuration } from "../config/values/units.ts";
import { inOneLine, visible } from "../platform/text/visible.ts";
import { utf8Length } from "../storage/record.ts";
import { ALERTS } from "../topics/filter.ts";
import type { ReadingValue } from "./conditions.ts";
import type { DeviceName } from "./readings.ts";

/** The payload of an alert's message. */
export interface AlertMessage extends DeviceName {
  readonly state: "firing" | "resolved";
  readonly rule: string;
  readonly title?: string;
  readonly value: ReadingValue | null;
  /** When the condition began to hold, or when the alert was resolved, in RFC 3339 form. */
  readonly since: string;
  readonly text: string;
  /** The broker's id, and when it made the message. A stored message may have neither. */
  readonly broker?: string;
  readonly time?: string;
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

/** Returns what the `text` of a message begins with. That text is one line. */
export function headingOf(rule: string, title: string | undefined, firing: boolean): string {
  if (title === undefined) return `${firing ? "Alert" : "Resolved"} ${rule}`;
  const line = inOneLine(title);
  return firing ? line : `Resolved: ${line}`;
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

const claims = new WeakMap<readonly DeviceEntry[], ReturnType<typeof claimsOf>>();

/** Is like `deviceText`, but puts the name that `devices` gives before a topic that lacks it. */
export function namedDeviceText(device: DeviceName, entries?: readonly DeviceEntry[]): string {
  const { name } = entries && claims.getOrInsertComputed(entries, claimsOf)(device.topic) || {};
  const text = deviceText(device);
  const isSaid = name === undefined ||
    `/${device.topic}/`.toLowerCase().includes(`/${name.toLowerCase()}/`);
  return isSaid ? text : `${inOneLine(name)} (${text})`;
}

/** Rounds down to the largest unit of which there are at least two. */
export function roughDuration(ms: number): string {
  const unit = [86_400_000, 3_600_000, 60_000].find((each) => ms >= 2 * each) ?? 1_000;
  return writeDuration(Math.floor(ms / unit) * unit);
}
