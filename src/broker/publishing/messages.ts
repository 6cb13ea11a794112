import { toMilliseconds } from "../../platform/time/clock.ts";
import {
  type BorrowedMessage,
  NO_PROPERTIES,
  type PublishProperties,
} from "../../storage/record.ts";
import { crc32c } from "../../storage/hashes/crc32c.ts";
import type { Context } from "../context.ts";
import type { Destination } from "../destination.ts";
import {
  AMQP_PROPERTIES_HEADER,
  ID_HEADER,
  publishedHeaders,
  RESERVED_PREFIX,
} from "../session/delivery.ts";
import type { PublishRequest } from "./pipeline.ts";

/**
 * The reserved `saguin-*` User Properties are removed, except that an ordinary topic keeps
 * `saguin-id`. A channel's message without an id gets a generated one.
 */
export function messageOf(
  { clock, ids }: Context,
  request: PublishRequest,
  channel: Destination | undefined,
  clientId: string,
): BorrowedMessage {
  const { properties, properties: { userProperties }, amqpProperties } = request;
  const published = publishedHeaders(userProperties);
  const { messageId } = published;
  let { headers } = published;
  if (channel === undefined && messageId !== undefined) {
    headers = userProperties!.filter(([name]) =>
      !name.startsWith(RESERVED_PREFIX) || name === ID_HEADER
    );
  }
  const isJob = channel?.kind === "queue";
  if (isJob && request.retain) channel.retainIgnored++;
  if (isJob && amqpProperties !== undefined) {
    headers = [...headers, [AMQP_PROPERTIES_HEADER, amqpProperties]];
  }
  const timestamp = clock.wall();
  return {
    messageId: messageId ?? (channel === undefined ? "" : ids.messageId(toMilliseconds(timestamp))),
    topic: request.topic,
    timestamp,
    headers,
    properties: properties === NO_PROPERTIES ? NO_PROPERTIES : storedProperties(properties),
    payload: request.payload,
    retain: request.retain && !isJob,
    bridge: "",
    clientId,
    qos: request.qos,
    groupCopy: false,
    onlyFor: "",
  };
}

function storedProperties(properties: PublishProperties): PublishProperties {
  const { contentType, responseTopic, correlationData, payloadFormat, messageExpiry } = properties;
  const stored: { -readonly [K in keyof PublishProperties]: PublishProperties[K] } = {};
  if (contentType !== undefined) stored.contentType = contentType;
  if (responseTopic !== undefined) stored.responseTopic = responseTopic;
  if (correlationData !== undefined) stored.correlationData = correlationData.slice();
  if (payloadFormat !== undefined) stored.payloadFormat = payloadFormat;
  if (messageExpiry !== undefined) stored.messageExpiry = messageExpiry;
  if (properties.will === true) stored.will = true;
  return stored;
}

/**
 * Returns a short hash of the topic and payload, which distinguishes messages with the same id. The
 * hash is not cryptographic.
 */
export function digest({ topic, payload }: Pick<BorrowedMessage, "topic" | "payload">): string {
  let hash = crc32c(payload);
  for (let at = 0; at < topic.length; at++) {
    hash = Math.imul(hash ^ topic.charCodeAt(at), 0x01000193);
  }
  return (hash >>> 0).toString(36);
}
