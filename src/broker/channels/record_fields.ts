/** The fields with which JSON describes a record, for applications and operators alike. */
import { adjustForClockStep, type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import type { Message, StoredRecord } from "../../storage/record.ts";
import { channelExpiry, EXPIRES_HEADER } from "../session/delivery.ts";

/** The payload is left to the caller, because it may be too large to copy. */
export function recordFields({ offset, message }: StoredRecord, clock: Clock) {
  const { properties } = message;
  const timestamp = message.timestamp === 0n
    ? undefined
    : toMilliseconds(adjustForClockStep(message.timestamp));
  return {
    offset,
    id: message.messageId,
    topic: message.topic,
    time: timestamp,
    expires_at: expiresAt(message, timestamp),
    qos: message.qos,
    retain: message.retain,
    properties: {
      content_type: properties.contentType,
      response_topic: properties.responseTopic,
      correlation_data: properties.correlationData?.toBase64(),
      payload_format_indicator: properties.payloadFormat,
      message_expiry_interval: channelExpiry(message, clock),
      user_properties: message.headers.length === 0 ? undefined : message.headers,
    },
  };
}

function expiresAt({ properties, headers }: Message, timestamp: number | undefined) {
  const interval = properties.messageExpiry;
  if (interval === undefined || timestamp === undefined) return undefined;
  // A message that had expired before it crossed a bridge has its time of expiry as a header.
  const told = interval === 0 ? Number(headers.find(([name]) => name === EXPIRES_HEADER)?.[1]) : 0;
  return told || timestamp + interval * 1_000;
}
