/** Tells the topics that carry one value from those with several keys. */
import type { ValueKey } from "../../config/ingest/single_values.ts";
import { influxLines, parsedPayload } from "./fields.ts";
import { isStateValue, type PayloadValue } from "./values.ts";

/** The key under which a table finds the single value, or `other` for every other message. */
export type MessageForm = ValueKey | "other";

/** `bytes` is the full size of a payload of which only the start may be known. */
export interface PayloadStart {
  readonly payload: Uint8Array;
  readonly bytes?: number;
}

/** Matches what Victron and others write beside `value`. A time would be worth its own column. */
const DESCRIBES_VALUE = /^(min|max|default|units?|text)$/;

/** A longer payload is a document or a file, and is not parsed to find its form. */
const LONGEST_SINGLE_BYTES = 16 * 1024;

/** Returns undefined for an empty message, and for one of another form. */
export function singleValueOf(
  { payload, bytes = payload.length }: PayloadStart,
): { key: ValueKey; value: PayloadValue | null } | undefined {
  if (bytes > Math.min(payload.length, LONGEST_SINGLE_BYTES)) return undefined;
  const document = (parsedPayload(payload) ?? {}) as Record<string, unknown>;
  const single = singleValueIn(document);
  return single && influxLines(payload, document) ? undefined : single;
}

/** Is like `singleValueOf`, for the document of a row. */
export function singleValueIn(
  document: Readonly<Record<string, unknown>>,
): { key: ValueKey; value: PayloadValue | null } | undefined {
  const key = "value" in document ? "value" : "payload";
  const { [key]: value, ...others } = document;
  const isAlone = Object.keys(others).every((name) =>
    key === "value" && DESCRIBES_VALUE.test(name)
  );
  if (value === undefined || !isAlone) return undefined;
  if (typeof value === "object" && value !== null) return undefined;
  return { key, value: value as PayloadValue | null };
}

/** Returns true if the message gives a value to the REAL column that reads `key`. */
export function hasNumber(message: PayloadStart, key: ValueKey): boolean {
  const single = singleValueOf(message);
  return single?.key === key && single.value !== null &&
    (typeof single.value === "boolean" || !isStateValue(single.value));
}

/**
 * Returns undefined if all messages are empty. A bare text may be the Will of a device that
 * otherwise sends JSON, so it decides only if there is nothing else.
 * @param messages those of the topic, newest first
 */
export function formOf(topic: string, messages: readonly PayloadStart[]): MessageForm | undefined {
  // A short Sparkplug message may happen to be valid UTF-8.
  if (topic.startsWith("spBv1.0/")) return "other";
  let form: MessageForm | undefined;
  for (const message of messages) {
    if ((message.bytes ?? message.payload.length) === 0) continue;
    const single = singleValueOf(message);
    form = single?.key ?? "other";
    if (form !== "payload" || typeof single!.value !== "string") break;
  }
  return form;
}

/** The number of nearest topics that decide the form of a topic without a value. */
const MOST_ASKED = 25;

/** Finds the form of most topics that share the most levels with one whose message is empty. */
export class NearestForm {
  readonly #levels: readonly string[];
  #shared = 1;
  #forms: MessageForm[] = [];

  constructor(topic: string) {
    this.#levels = topic.split("/");
  }

  add(other: PayloadStart & { readonly topic: string }): void {
    const levels = other.topic.split("/");
    const differing = this.#levels.findIndex((level, i) => level !== levels[i]);
    const shared = differing < 0 ? this.#levels.length : differing;
    if (shared < this.#shared || shared === this.#shared && this.#forms.length >= MOST_ASKED) {
      return;
    }
    const form = formOf(other.topic, [other]);
    if (form === undefined) return;
    if (shared > this.#shared) this.#forms = [];
    this.#shared = shared;
    this.#forms.push(form);
  }

  get form(): MessageForm | undefined {
    const count = (form: MessageForm) => this.#forms.filter((each) => each === form).length;
    return (["payload", "value", "other"] as const).filter(count)
      .sort((a, b) => count(b) - count(a))[0];
  }
}
