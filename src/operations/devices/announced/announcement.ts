/** What an announcement says of a device, in whichever convention. Any client may have sent it. */
import { isObject } from "../../../platform/json_object.ts";
import { jsonValue } from "../../../platform/text/decoding.ts";
import { inOneLine } from "../../../platform/text/visible.ts";
import type { FieldPath, ValueDescription } from "../../../topics/descriptions.ts";
import type { PayloadValue } from "../../topics/values.ts";
import type { Formula } from "./formula.ts";

export interface MessageField {
  /** It may have `+`. */
  readonly topic: string;
  /** The name that the list gives the path. */
  readonly field: string;
}

export interface AnnouncedValue extends MessageField {
  readonly formula: Formula;
  readonly name: string;
  readonly unit?: string;
  readonly kind?: ValueDescription["kind"];
  /** True for a number that may have neither unit nor kind. */
  readonly isNumber?: boolean;
  /** One of Home Assistant's device classes. */
  readonly class?: string;
  readonly isDiagnostic?: boolean;
  /** The results of the formula that mean on and off. */
  readonly binary?: { readonly on: PayloadValue; readonly off: PayloadValue };
  /** True for what can be switched, such as a light. */
  readonly isSwitch?: boolean;
  /** Other places that have the same value. The newest counts. */
  readonly echoes?: readonly MessageField[];
  readonly expireMs?: number;
}

export interface AnnouncedStatus extends MessageField {
  readonly formula: Formula;
  readonly online: PayloadValue;
  readonly offline: PayloadValue;
}

export interface Availability {
  readonly statuses: readonly AnnouncedStatus[];
  /** Which of the statuses must be online. */
  readonly mode: "all" | "any" | "latest";
}

/** A main value whose template is not recognised, so that its field is not known. */
export interface UnreadValue {
  readonly topic: string;
  readonly name: string;
}

export interface Announcement {
  /** Announcements that share a key are about one device. One without keys only labels its values. */
  readonly keys: readonly string[];
  readonly name?: string;
  /** The key of its gateway. */
  readonly via?: string;
  readonly values: readonly AnnouncedValue[];
  readonly unread?: readonly UnreadValue[];
  /** Counts the entries beyond `MOST_VALUES`. They are not read, so some may be no values. */
  readonly surplus?: number;
  /** A field stands for those below it too. */
  readonly settings?: readonly MessageField[];
  /** Further topics of the device, of which nothing else is said. */
  readonly topics?: readonly string[];
  readonly availability?: Availability;
  /** True if the device is offline between its reports. */
  readonly sleeps?: boolean;
  /** True if its owner has disabled it. */
  readonly isRetired?: boolean;
  /** True if it is from Zigbee2MQTT's list, which says less than its discovery. */
  readonly isOfList?: boolean;
}

/** Parsing more of one device at once would delay publishes. */
const LONGEST_ANNOUNCEMENT = 256 * 1024;

/** The largest known devices have some hundred values. */
export const MOST_VALUES = 500;

const LONGEST = { name: 200, unit: 50, topic: 1_024 };

export type AnnouncedKeys = Readonly<Record<string, unknown>>;

const DECODER = new TextDecoder();

/** Returns undefined for a payload that is too long or no JSON object. */
export function objectIn(payload: Uint8Array): AnnouncedKeys | undefined {
  if (payload.length === 0 || payload.length > LONGEST_ANNOUNCEMENT) return undefined;
  const parsed = jsonValue(DECODER.decode(payload));
  return isObject(parsed) ? parsed : undefined;
}

export const itemsOf = (list: unknown): unknown[] =>
  Array.isArray(list) ? list.slice(0, MOST_VALUES) : [];

/** Counts the items that `itemsOf` leaves out. */
export const surplusOf = (list: unknown): number =>
  Array.isArray(list) ? Math.max(0, list.length - MOST_VALUES) : 0;

/** Returns a text that `values` and `devices` accept, or undefined. */
export function nameIn(text: unknown, longest = LONGEST.name): string | undefined {
  if (typeof text !== "string" && typeof text !== "number") return undefined;
  return inOneLine(`${text}`.slice(0, longest).toWellFormed()) || undefined;
}

export const unitIn = (text: unknown) => nameIn(text, LONGEST.unit);

/** @param prefix what a bridge has put before the topic of the announcement */
export function topicIn(text: unknown, prefix: string): string | undefined {
  const isTopic = typeof text === "string" && text !== "" && text.length <= LONGEST.topic &&
    text.isWellFormed() && !/\p{Cc}/u.test(text);
  return isTopic ? prefix + text : undefined;
}

export function payloadValueIn(value: unknown): PayloadValue | undefined {
  const isLong = typeof value === "string" && value.length > LONGEST.name;
  return isLong || typeof value === "object" ? undefined : value as PayloadValue | undefined;
}

/** Names a path as `visitValues` does. */
export function fieldOf(path: FieldPath): string {
  return path.map((step, i) => typeof step === "number" ? `[${step}]` : i ? `.${step}` : step)
    .join("");
}

export function placed(topic: string, formula: Formula) {
  return { topic, field: fieldOf(formula.path), formula };
}

/** Turns `water_leak` into `Water leak`. */
export function inWords(name: string): string {
  return name.replaceAll("_", " ").replace(/^./, (first) => first.toUpperCase());
}

export const macKey = (mac: string) => `mac/${mac.toLowerCase().replace(/[:.-]/g, "")}`;

/** The levels before `zigbee2mqtt` may be a bridge's or its own, so only the topic surely joins both conventions. */
export const zigbeeKey = (topic: string) => `~zigbee/${topic}`;
