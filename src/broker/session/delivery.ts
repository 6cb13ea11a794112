import {
  adjustForClockStep,
  ageOf,
  type Clock,
  type Nanoseconds,
  NANOSECONDS_PER_MS,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import {
  type BorrowedMessage,
  type Headers,
  NO_HEADERS,
  type StoredRecord,
} from "../../storage/record.ts";

export const RESERVED_PREFIX = "saguin-";
export const ID_HEADER = "saguin-id";
/**
 * This header holds only the AMQP properties of a job that MQTT cannot carry. MQTT workers do not
 * get it.
 */
export const AMQP_PROPERTIES_HEADER = "saguin-amqp-properties";
export const EXPIRES_HEADER = "saguin-expires";

const NANOSECONDS_PER_SECOND = 1_000n * NANOSECONDS_PER_MS;

type Dated = Pick<BorrowedMessage, "timestamp" | "properties">;

/** Returns seconds: 0 if the interval has run out, and undefined if the message has none. */
export function remainingExpiry(message: Dated, now: Nanoseconds): number | undefined {
  const interval = message.properties.messageExpiry;
  if (interval === undefined) return undefined;
  if (message.timestamp === 0n) return interval;
  const waited = Number(ageOf(message.timestamp, now) / NANOSECONDS_PER_SECOND);
  return Math.max(0, interval - waited);
}

/**
 * How long the broker's own work, such as commits and a QoS 2 exchange, may delay a message that must
 * be delivered at once.
 */
export const AT_ONCE_MS = 5_000;
const AT_ONCE = BigInt(AT_ONCE_MS) * NANOSECONDS_PER_MS;

/**
 * True if the message was published with a Message Expiry Interval of 0. It then reaches only those
 * who can take it when it arrives. A message that expired before it crossed a bridge has that interval
 * too, and is told apart by its header.
 */
export function isOnlyForNow({ properties, headers }: BorrowedMessage): boolean {
  return properties.messageExpiry === 0 && !headers.some(([name]) => name === EXPIRES_HEADER);
}

/** True if a bridge has brought the message after its expiry. */
export function arrivedExpired(message: BorrowedMessage): boolean {
  return message.properties.messageExpiry === 0 && !isOnlyForNow(message);
}

/**
 * True once the publisher's Message Expiry Interval has run out (MQTT 5 3.3.2.3.3).
 * @param atOnce true if the receiver could take the message when it arrived
 */
export function isExpired(message: BorrowedMessage, now: Nanoseconds, atOnce = false): boolean {
  if (atOnce && isOnlyForNow(message)) return ageOf(message.timestamp, now) >= AT_ONCE;
  return message.properties.messageExpiry !== undefined && remainingExpiry(message, now) === 0;
}

/**
 * Returns the monotonic time from which `isExpired` holds, or Infinity. A queue remembers it, so that
 * it can find its expired messages without reading them.
 */
export function expiresAt(message: BorrowedMessage, clock: Clock, atOnce = false): number {
  const { timestamp, properties: { messageExpiry: interval } } = message;
  if (interval === undefined || timestamp === 0n && interval > 0) return Infinity;
  const lifeMs = atOnce && isOnlyForNow(message) ? AT_ONCE_MS : 1_000 * interval;
  const ageMs = timestamp === 0n ? 0 : toMilliseconds(ageOf(timestamp, clock.wall()));
  return clock.monotonic() + lifeMs - ageMs;
}

/**
 * Returns undefined if the message has no interval or has expired. Whoever still gets an expired
 * message of a channel gets it without this property.
 */
export function channelExpiry(message: BorrowedMessage, clock: Clock): number | undefined {
  if (message.properties.messageExpiry === undefined) return undefined;
  return remainingExpiry(message, clock.wall()) || undefined;
}

/** `channel` is given if the subscriber's filter spans several channels. */
export function channelLabels(
  record: StoredRecord<BorrowedMessage>,
  channel: string | undefined,
  attempt: number | undefined,
): Headers {
  const { message } = record;
  const labels: [string, string][] = [[ID_HEADER, message.messageId]];
  // Deleting a value that does not exist uses no offset.
  if (record.offset > 0) labels.push(["saguin-offset", String(record.offset)]);
  if (message.timestamp !== 0n) {
    const receivedMs = toMilliseconds(adjustForClockStep(message.timestamp));
    labels.push(["saguin-timestamp", String(receivedMs)]);
    const interval = message.properties.messageExpiry;
    // A message that had expired before it crossed a bridge has its time of expiry as a header.
    const labelled = interval === 0 && message.headers.some(([name]) => name === EXPIRES_HEADER);
    if (interval !== undefined && !labelled) {
      labels.push([EXPIRES_HEADER, String(receivedMs + interval * 1_000)]);
    }
  }
  if (channel !== undefined) labels.push(["saguin-channel", channel]);
  if (attempt !== undefined) labels.push(["saguin-attempt", String(attempt)]);
  return labels;
}

interface PublishedHeaders {
  /** The User Properties whose names do not begin with `saguin-`. */
  readonly headers: Headers;
  /** Undefined if `saguin-id` is absent, empty, or given twice with different values. */
  readonly messageId: string | undefined;
}

export function publishedHeaders(userProperties: Headers | undefined): PublishedHeaders {
  if (userProperties === undefined) return NOTHING_PUBLISHED;
  let reserved = false;
  for (const [name] of userProperties) {
    if (name.startsWith(RESERVED_PREFIX)) reserved = true;
  }
  if (!reserved) return { headers: userProperties, messageId: undefined };
  const headers: (readonly [string, string])[] = [];
  let messageId: string | undefined;
  let contradicted = false;
  for (const header of userProperties) {
    const [name, value] = header;
    if (!name.startsWith(RESERVED_PREFIX)) headers.push(header);
    else if (name === ID_HEADER) {
      if (messageId !== undefined && messageId !== value) contradicted = true;
      messageId = value;
    }
  }
  return {
    headers: headers.length === 0 ? NO_HEADERS : headers,
    messageId: contradicted || messageId === "" ? undefined : messageId,
  };
}

const NOTHING_PUBLISHED: PublishedHeaders = { headers: NO_HEADERS, messageId: undefined };

export function unreadProperty(
  userProperties: Headers | undefined,
  known: readonly string[],
): string | undefined {
  return userProperties?.find(([name]) => name.startsWith(RESERVED_PREFIX) && !known.includes(name))
    ?.[0];
}
