/** Reads one line of an export. It is the inverse of `recordJson`, and knows no configuration. */
import { EXPIRES_HEADER } from "../../broker/session/delivery.ts";
import { base64Bytes, mqttText, propertiesOf, topicName, upTo } from "../../http/properties.ts";
import { HttpError } from "../../listeners/http/message.ts";
import { fromMilliseconds } from "../../platform/time/clock.ts";
import {
  type Headers,
  type Message,
  newMessage,
  NO_HEADERS,
  NO_PROPERTIES,
  type QoS,
} from "../../storage/record.ts";
import { endOfString } from "../../storage/tables/spellings.ts";
import { cited } from "../reading.ts";

const FIELDS = new Set(
  "offset id topic time expires_at qos retain properties payload_encoding payload".split(" "),
);
const PROPERTIES = new Set([
  "content_type",
  "response_topic",
  "correlation_data",
  "payload_format_indicator",
  "message_expiry_interval",
  "user_properties",
]);

/** Storage has 64 bits for a time in nanoseconds. */
const LATEST_MS = 9_223_372_036_854;
const LONGEST_EXPIRY_MS = 0xffff_ffff * 1_000;

/** A sound line has four levels. Parsing takes memory for each level, and printing takes stack. */
const MOST_LEVELS = 500;

const encoder = new TextEncoder();

export interface RecordLine {
  /** An empty id and a timestamp of 0n mean that the line has none. */
  readonly message: Message;
  /** The offset in the exported channel, which only tells lines apart. */
  readonly offset: unknown;
}

type JsonFields = Readonly<Record<string, unknown>>;

/** Returns why the line is bad, if it is. */
export function readRecordLine(text: string): RecordLine | string {
  if (isTooDeep(text)) return `it has a field that is nested more than ${MOST_LEVELS} levels deep`;
  try {
    return recordOf(fieldsOf("it", JSON.parse(text), FIELDS));
  } catch (error) {
    if (error instanceof HttpError) return error.message;
    if (!(error instanceof SyntaxError)) throw error;
    return `it is not one whole JSON object, as jq -c writes it: ${cited(text)}`;
  }
}

function isTooDeep(json: string): boolean {
  if (json.length <= MOST_LEVELS) return false;
  let depth = 0;
  for (let at = 0; at < json.length && depth <= MOST_LEVELS; at++) {
    const character = json[at];
    if (character === '"') at = endOfString(json, at) - 1;
    else if (character === "[" || character === "{") depth++;
    else if (character === "]" || character === "}") depth--;
  }
  return depth > MOST_LEVELS;
}

function recordOf(line: JsonFields): RecordLine {
  const { offset, id = "", topic, time, expires_at, qos = 1, retain = false } = line;
  if (topic === undefined) throw bad("it has no topic");
  if (typeof retain !== "boolean") throw bad("retain is true or false");
  const written = fieldsOf("properties", line.properties ?? {}, PROPERTIES);
  const correlation = written.correlation_data;
  const at = timeOf("time", time);
  const expiresAt = timeOf("expires_at", expires_at);
  const headers = headersOf(written.user_properties);
  const interval = at === undefined || expiresAt === undefined
    ? written.message_expiry_interval
    : intervalOf(at, expiresAt, headers);
  if (expiresAt !== undefined && interval === undefined) {
    throw bad("it has expires_at, and neither time nor message_expiry_interval");
  }
  const properties = interval === undefined && Object.keys(written).length === 0
    ? NO_PROPERTIES
    : propertiesOf({
      ...written,
      correlation_data: correlation === undefined
        ? undefined
        : base64Bytes("correlation_data", textOf("correlation_data", correlation)),
      message_expiry_interval: interval,
      user_properties: [],
    });
  const message = newMessage({
    messageId: mqttText("id", id),
    topic: topicName("topic", topic),
    // A timestamp of 0n would mean no time at all.
    timestamp: at === undefined ? 0n : fromMilliseconds(at) || 1n,
    headers,
    properties,
    payload: payloadOf(line),
    retain,
    qos: upTo(2)("qos", qos) as QoS,
  });
  return { message, offset };
}

/** It is the same for every spelling of the line, and for a later export of the same record. */
export function identityOf({ message, offset }: RecordLine): string {
  const { messageId, topic, timestamp, qos, retain, headers, properties, payload } = message;
  const { contentType, responseTopic, correlationData, payloadFormat, messageExpiry } = properties;
  return JSON.stringify([
    [offset, messageId, topic, `${timestamp}`, qos, retain, headers],
    [contentType, responseTopic, correlationData?.toBase64(), payloadFormat, messageExpiry],
  ]) + payload.toBase64();
}

/** Returns true if the line has an offset, an id and a time, as every line of an export does. */
export function isExported(line: RecordLine): line is RecordLine & { readonly offset: number } {
  const { offset, message: { messageId, timestamp } } = line;
  return Number.isSafeInteger(offset) && messageId !== "" && timestamp !== 0n;
}

/** Lines that count as the same have the same place, so an import need not compare all of them. */
export function placeOf(line: RecordLine, index: number): number {
  return isExported(line) ? line.offset : index;
}

export class PlaceRange {
  lowest = Infinity;
  highest = -Infinity;

  add(place: number): void {
    this.lowest = Math.min(this.lowest, place);
    this.highest = Math.max(this.highest, place);
  }
}

/** A field that is null counts as absent, since `jq` makes such fields of absent ones. */
function fieldsOf(name: string, value: unknown, known: ReadonlySet<string>): JsonFields {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw bad(`${name} is not a JSON object`);
  }
  const fields = value as Record<string, unknown>;
  for (const key in fields) {
    if (!known.has(key)) {
      throw bad(`${name} has the unknown field ${cited(key)}; known are ${[...known].join(", ")}`);
    }
    if (fields[key] === null) delete fields[key];
  }
  return fields;
}

function timeOf(name: string, ms: unknown): number | undefined {
  const latest = name === "time" ? LATEST_MS : LATEST_MS + LONGEST_EXPIRY_MS;
  if (ms === undefined) return undefined;
  if (typeof ms === "number" && Number.isInteger(ms) && ms >= 0 && ms <= latest) return ms;
  const hint = typeof ms === "number" && ms > latest ? ", and this one is too large" : "";
  throw bad(`${name} is a whole number of milliseconds since 1970${hint}`);
}

/** Returns the interval as it was published. The line's own is only what was left at the export. */
function intervalOf(time: number, expiresAt: number, headers: Headers): number {
  const told = Number(headers.find(([name]) => name === EXPIRES_HEADER)?.[1]);
  // A message that had expired before it crossed a bridge has its time of expiry as a header.
  if (told === expiresAt) return 0;
  if (expiresAt < time) throw bad("expires_at is before time");
  return Math.ceil((expiresAt - time) / 1_000);
}

function headersOf(pairs: unknown = []): Headers {
  if (!Array.isArray(pairs) || pairs.some((pair) => !Array.isArray(pair) || pair.length !== 2)) {
    throw bad("user_properties is a list of [name, value] pairs");
  }
  if (pairs.length === 0) return NO_HEADERS;
  return pairs.map(([name, value]) => [
    mqttText("the name of a User Property", name),
    mqttText("a User Property", value),
  ]);
}

function payloadOf({ payload, payload_encoding: encoding = "plain" }: JsonFields): Uint8Array {
  if (payload === undefined) throw bad("it has no payload");
  const text = textOf("payload", payload);
  if (encoding === "base64") return base64Bytes("payload", text);
  if (encoding !== "plain") throw bad("payload_encoding is plain or base64");
  if (!text.isWellFormed()) throw bad("payload has half a surrogate pair");
  return encoder.encode(text);
}

function textOf(name: string, value: unknown): string {
  if (typeof value === "string") return value;
  throw bad(`${name} is not a text in double quotes`);
}

/** The checks that are shared with an HTTP publish throw this class too. */
function bad(reason: string): HttpError {
  return new HttpError(400, reason);
}
