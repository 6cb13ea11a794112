/** Checks the MQTT 5 properties of an HTTP publish, as the decoder of MQTT checks a packet's. */
import type { PublishRequest } from "../broker/publishing/publish.ts";
import { unreadProperty } from "../broker/session/delivery.ts";
import { HttpError } from "../listeners/http/message.ts";
import { type Headers, NO_PROPERTIES, utf8Length } from "../storage/record.ts";
import { topicFault } from "../topics/filter.ts";

/** The limit of a string or of binary data in MQTT. */
const LONGEST_BYTES = 65_535;
const LONGEST_EXPIRY_SECONDS = 0xffff_ffff;

/** The properties under the names that a request uses. Undefined means absent. */
interface WrittenProperties {
  readonly content_type?: unknown;
  readonly response_topic?: unknown;
  /** A text, which stands for its UTF-8 bytes, or the bytes themselves. */
  readonly correlation_data?: unknown;
  readonly message_expiry_interval?: unknown;
  readonly payload_format_indicator?: unknown;
  readonly user_properties: readonly (readonly [name: string, value: unknown])[];
}

export function propertiesOf(written: WrittenProperties): PublishRequest["properties"] {
  const given = <Value>(
    name: keyof WrittenProperties,
    read: (name: string, value: unknown) => Value,
  ) => written[name] === undefined ? undefined : read(name, written[name]);
  const present = Object.entries({
    contentType: given("content_type", mqttText),
    responseTopic: given("response_topic", topicName),
    correlationData: given("correlation_data", binaryData),
    messageExpiry: given("message_expiry_interval", upTo(LONGEST_EXPIRY_SECONDS)),
    payloadFormat: given("payload_format_indicator", upTo(1)),
    userProperties: userProperties(written.user_properties),
  }).filter(([, value]) => value !== undefined);
  return present.length === 0 ? NO_PROPERTIES : Object.fromEntries(present);
}

/** Decodes base64 in either alphabet. */
export function base64Bytes(name: string, text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text, { alphabet: /[-_]/.test(text) ? "base64url" : "base64" });
  } catch {
    throw new HttpError(400, `${name} is not base64`);
  }
}

export function mqttText(name: string, value: unknown): string {
  if (typeof value !== "string") throw new HttpError(400, `${name} is not a text`);
  if (!value.isWellFormed() || value.includes("\0")) {
    throw new HttpError(400, `${name} has a character that MQTT forbids`);
  }
  if (utf8Length(value) > LONGEST_BYTES) throw tooLong(name);
  return value;
}

export function topicName(name: string, value: unknown): string {
  const topic = mqttText(name, value);
  const fault = topicFault(topic);
  if (fault !== undefined) throw new HttpError(400, `${name} is no topic name: ${fault}`);
  return topic;
}

function binaryData(name: string, value: unknown): Uint8Array {
  const isText = typeof value === "string" && value.isWellFormed();
  const bytes = isText ? new TextEncoder().encode(value) : value;
  if (!(bytes instanceof Uint8Array)) throw new HttpError(400, `${name} is not a text`);
  if (bytes.length > LONGEST_BYTES) throw tooLong(name);
  return bytes;
}

export function upTo(most: number): (name: string, value: unknown) => number {
  return (name, value) => {
    if (typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= most) {
      return value;
    }
    throw new HttpError(400, `${name} is a whole number from 0 to ${most}`);
  };
}

function userProperties(written: WrittenProperties["user_properties"]): Headers | undefined {
  if (written.length === 0) return undefined;
  const pairs = written.map(([name, value]) =>
    [mqttText("the name of a User Property", name), mqttText("a User Property", value)] as const
  );
  if (unreadProperty(pairs, ["saguin-id"]) === undefined) return pairs;
  throw new HttpError(400, "of the User Properties saguin-*, a publisher may set only saguin-id");
}

function tooLong(name: string): HttpError {
  return new HttpError(400, `${name} is longer than ${LONGEST_BYTES} bytes`);
}
