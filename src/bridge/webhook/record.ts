/**
 * Turns messages into the body and headers of a request. The result depends only on what is stored
 * of each message, so a record has the same bytes when it is sent again after a restart.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { publishedHeaders } from "../../broker/session/delivery.ts";
import { jsonValue } from "../../platform/text/decoding.ts";
import { isPlainText } from "../../platform/text/plain_text.ts";
import type { Message } from "../../storage/record.ts";
import { firstReceivedMs } from "../../broker/first_receipt.ts";

const [OPEN, COMMA, CLOSE] = ['{"records":[', ",", "]}"].map((text) => Buffer.from(text));

/** The bytes of a batch's body besides its records and one comma for each record. */
export const BATCH_FRAME_BYTES = OPEN.length + CLOSE.length - COMMA.length;

const MEDIA_TYPE = /^[\w.+-]{1,127}\/[\w.+-]{1,127}(?: ?;[ -~]{0,255})?$/;

export interface WebhookContent {
  readonly body: Uint8Array;
  /** The headers that describe the body, with names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Returns one element of a batch's `records`, as JSON. */
export function encodeRecord(message: Message): Uint8Array {
  const { topic, qos, retain, payload, properties } = message;
  const text = textOf(payload);
  const { headers } = publishedHeaders(message.headers);
  return Buffer.from(JSON.stringify({
    id: idOf(message),
    topic,
    time: firstReceivedMs(message),
    qos,
    retain,
    payload: text ?? payload.toBase64(),
    payload_encoding: text === undefined ? "base64" : "plain",
    properties: {
      content_type: properties.contentType,
      response_topic: properties.responseTopic,
      correlation_data: properties.correlationData?.toBase64(),
      payload_format_indicator: properties.payloadFormat,
      message_expiry_interval: properties.messageExpiry,
      user_properties: headers.length === 0 ? undefined : headers,
    },
  }));
}

export function batchContent(records: readonly Uint8Array[]): WebhookContent {
  const listed = records.flatMap((record) => [COMMA, record]).slice(1);
  const body = Buffer.concat([OPEN, ...listed, CLOSE]);
  return { body, headers: { "content-type": "application/json" } };
}

/** The payload is the body. The names of the headers are fixed, and their values are escaped. */
export function rawContent(message: Message): WebhookContent {
  const escaped = (text: string) => encodeURIComponent(text.toWellFormed()).replaceAll("%2F", "/");
  const headers = {
    "content-type": contentTypeOf(message),
    "saguin-id": escaped(idOf(message)),
    "saguin-topic": escaped(message.topic),
    "saguin-time": String(firstReceivedMs(message)),
  };
  return { body: message.payload, headers };
}

/** A message has no id if it was stored before this broker had its first bridge. */
function idOf({ messageId, topic, timestamp, payload }: Message): string {
  return messageId ||
    createHash("sha256").update(`${timestamp} ${topic}\0`).update(payload).digest("base64url");
}

function textOf(payload: Uint8Array): string | undefined {
  if (!isPlainText(payload)) return undefined;
  return Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString();
}

/** Most devices name no content type, and most receivers parse JSON only if it is declared. */
function contentTypeOf({ properties: { contentType = "" }, payload }: Message): string {
  if (MEDIA_TYPE.test(contentType)) return contentType;
  const text = textOf(payload);
  if (text === undefined) return "application/octet-stream";
  const isJson = /^\s*[[{]/.test(text) && jsonValue(text) !== undefined;
  return isJson ? "application/json" : "text/plain; charset=utf-8";
}
