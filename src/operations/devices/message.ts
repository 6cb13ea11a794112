/** Reads what a message or a row says of its device: values, presence and battery. */
import { INVALID, movedValuesOf } from "../../ingest/payloads/invalid_values.ts";
import { readSparkplugTopic } from "../../ingest/payloads/sparkplug_topic.ts";
import { isObject } from "../../platform/json_object.ts";
import { REPAIRED_PAYLOAD } from "../../storage/tables/document.ts";
import { BARE_FIELD } from "../../topics/descriptions.ts";
import { MOST_FIELDS } from "../topics/fields.ts";
import { soundsLikePresence } from "../topics/measurements.ts";
import { singleValueIn } from "../topics/message_form.ts";
import { beforeNul, LONGEST_STATE, type PayloadValue, visitValues } from "../topics/values.ts";

/** The values by their fields. One that a table found invalid is null. */
export type FieldValues = Map<string, PayloadValue | null>;

export interface MessageTraits {
  /** A status is `online` or `offline`. An alert has come from another broker. */
  readonly form: "single" | "keys" | "online" | "offline" | "alert";
  /** Equal for two messages with the same keys. A status has them only if it says more. */
  readonly keys?: string;
}

const NO_METRIC = /^metrics\.(alias \d+$|bdSeq$|(Node|Device) Control\/|Properties\/)/;

const ONLINE = /^(online|connected|available|ready|sleeping)$/i;
const OFFLINE = /^(offline|disconnected|unavailable|lost|connection ?(lost|broken))$/i;

/** On these, `true` and 1 mean online. On `status` they may be a machine's code. */
const FLAG_LEVEL = /^(online|lwt|availability)$/i;

/** The keys under which a status in JSON has its word. */
const STATUS_KEYS = ["state", "status", "online", "connected", "connectionState"];

/** Matches what stands beside the `value` of one tag. */
const BESIDE_VALUE = /^(ts|t|time|timestamp|q|quality|units?|name|type|status)$/i;

/** An object may have a key `toString` of its own. */
const textOf = (value: unknown) => typeof value === "object" ? "" : String(value);

function presenceIn(topic: string, document: Record<string, unknown>, single: unknown) {
  const [before = "", last = before] = topic.split("/").slice(-2);
  const isStatusTopic = soundsLikePresence(last) || soundsLikePresence(before) ||
    /^(state|conn|connection|will|available)$/i.test(last);
  if (!isStatusTopic) return undefined;
  const key = STATUS_KEYS.find((each) => each in document);
  const word = beforeNul(textOf(single ?? (key && document[key]))).trim();
  const isFlag = FLAG_LEVEL.test(last) || key === "online" && soundsLikePresence(last);
  if (ONLINE.test(word) || isFlag && /^(true|1)$/i.test(word)) return "online";
  return OFFLINE.test(word) || isFlag && /^(false|0)$/i.test(word) ? "offline" : undefined;
}

/** Finds the word among the values of a status. */
export function statusIn<Value extends { field: string }>(values: readonly Value[]) {
  return [BARE_FIELD, "value", ...STATUS_KEYS]
    .map((key) => values.find(({ field }) => field === key)).find(Boolean);
}

export const isStatus = ({ form }: MessageTraits) => form === "online" || form === "offline";

/** Returns true for a status that says nothing else. */
export function isOnlyStatus(traits: MessageTraits): boolean {
  return isStatus(traits) && traits.keys === undefined;
}

/** @param document as a table stores it, or undefined for a payload that cannot be read */
export function traitsOf(topic: string, document: unknown): MessageTraits {
  if (!isObject(document)) return { form: "keys" };
  const { [INVALID]: _, ...whole } = { ...document, ...movedValuesOf(document) };
  const single = singleValueIn(whole);
  const names = Object.keys(whole).slice(0, MOST_FIELDS).sort();
  const form = presenceIn(topic, whole, single?.value) ?? (single && "single");
  const hasReadings = form === "online" && names.length > 1;
  if (form !== undefined) return hasReadings ? { form, keys: names.join() } : { form };
  const isAlert = ["rule", "since", "text"].every((key) => key in whole) &&
    /^(firing|resolved)$/.test(textOf(document.state));
  const isTag = "value" in whole && names.every((it) => it === "value" || BESIDE_VALUE.test(it));
  if (isTag) return { form: "single" };
  if (isAlert) return { form: "alert" };
  return { form: "keys", keys: names.join() };
}

/** @param document as a table stores it */
export function fieldsOf(topic: string, document: unknown): FieldValues {
  const fields: FieldValues = new Map();
  if (!isObject(document)) return fields;
  const isSparkplug = "metrics" in document && readSparkplugTopic(topic).kind !== undefined;
  const read = (part: Record<string, unknown>, isValid: boolean) => {
    const { [INVALID]: _, payload_b64: __, [REPAIRED_PAYLOAD]: own, ...rest } = part;
    // A repaired payload has its whole text beside its values.
    const text = rest[BARE_FIELD];
    if (typeof text === "string" && /^\s*[{[]/.test(text)) rest[BARE_FIELD] = own;
    visitValues(isSparkplug ? { metrics: rest.metrics } : rest, (field, value) => {
      if (fields.size >= MOST_FIELDS || NO_METRIC.test(field)) return;
      const short = typeof value === "string" ? beforeNul(value).slice(0, LONGEST_STATE) : value;
      fields.set(field, isValid ? short : null);
    });
  };
  read(document, true);
  read(movedValuesOf(document) ?? {}, false);
  // Kepware marks a tag that it could not read.
  for (const field of fields.keys()) {
    if (field.endsWith("].v") && fields.get(`${field.slice(0, -1)}q`) === false) {
      fields.set(field, null);
    }
  }
  return fields;
}
