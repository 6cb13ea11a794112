/** Passes a message's original receive time and expiry time over bridges, as User Properties. */
import { adjustForClockStep, toMilliseconds } from "../../platform/time/clock.ts";
import { type BorrowedMessage, type Headers, NO_HEADERS } from "../../storage/record.ts";
import { EXPIRES_HEADER } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import { RECEIVED_HEADER, timeIn } from "../first_receipt.ts";

/**
 * Prepares `delivery` for sending to another broker, by removing the User Properties that this
 * broker has added.
 *
 * The message may have expired, because a channel forwards expired messages too. The receiver must
 * not treat it as valid. So an expired message is sent with its expiry time in the User Property
 * `saguin-expires`.
 * @param saguin true if the receiver is a saguin broker. It affects only the Message Expiry
 *   Interval of an expired message. If true, the interval is 0, which also shows the expiry
 *   of a message without labels.
 *   If false, the interval is left out, because mosquitto reads 0 as "never expires".
 */
export function forAnotherBroker<M extends BorrowedMessage>(
  delivery: Delivery<M>,
  saguin: boolean,
): Delivery<M> {
  const { message, message: { properties: { messageExpiry } } } = delivery;
  if (messageExpiry === undefined || delivery.expiry !== undefined) {
    return delivery.labels.length === 0 ? delivery : { ...delivery, labels: NO_HEADERS };
  }
  const expiresMs = toMilliseconds(adjustForClockStep(message.timestamp)) + messageExpiry * 1_000;
  const labels: Headers = timeIn(message.headers, EXPIRES_HEADER) === undefined
    ? [[EXPIRES_HEADER, String(expiresMs)]]
    : NO_HEADERS;
  return { ...delivery, labels, expiry: saguin ? 0 : undefined };
}

/**
 * Returns a bridged message with the times that the sending broker reported, added as User
 * Properties. Either time may be absent.
 * @param receivedMs the time at which the message first reached any broker
 * @param expiredMs the time at which the message expired. If it is given, the Message Expiry
 *   Interval is set to 0.
 */
export function withOriginTimes(
  message: BorrowedMessage,
  receivedMs: number | undefined,
  expiredMs: number | undefined,
): BorrowedMessage {
  if (receivedMs === undefined && expiredMs === undefined) return message;
  const headers = [...message.headers];
  if (receivedMs !== undefined) headers.push([RECEIVED_HEADER, String(receivedMs)]);
  if (expiredMs === undefined) return { ...message, headers };
  // If the sender's clock is ahead, its time of expiry would still be in the future here.
  headers.push([EXPIRES_HEADER, String(Math.min(expiredMs, toMilliseconds(message.timestamp)))]);
  return { ...message, headers, properties: { ...message.properties, messageExpiry: 0 } };
}
