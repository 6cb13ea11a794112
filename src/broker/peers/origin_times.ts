/** Passes a message's original receive time and expiry time over bridges, as User Properties. */
import {
  adjustForClockStep,
  datedFrom,
  systemClock,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import { type BorrowedMessage, type Headers, NO_HEADERS } from "../../storage/record.ts";
import { EXPIRES_HEADER } from "../session/delivery.ts";
import type { Delivery } from "../session/link.ts";
import { AGE_HEADER, correctedReceiptMs, RECEIVED_HEADER, timeIn } from "../first_receipt.ts";
import type { ClockRuns, PeerAhead } from "./clock_runs.ts";
import { EQUAL_WITHIN_MS, type LinkClock } from "./link_clock.ts";

/** The times that the sender of a bridged message has given, in Unix ms. */
export interface OriginTimes {
  /** When the first broker received the message, by that broker's clock. */
  readonly receivedMs: number | undefined;
  /** The same moment by this broker's clock without its steps, which may come before it is stored. */
  readonly unsteppedMs?: number | undefined;
  /** When the message expired, if it had expired before it was sent. */
  readonly expiredMs?: number;
}

/**
 * Returns the value of `saguin-shift` for a message that is sent now, or undefined if its time is unknown.
 * @param peer given by the end that has measured the other's clock
 */
export function shiftOf(
  message: BorrowedMessage,
  runs: ClockRuns,
  link: LinkClock,
  peer?: PeerAhead,
): number | undefined {
  const { timestamp, headers } = message;
  const ownMs = timestamp === 0n ? undefined : correctedReceiptMs(message);
  if (ownMs === undefined) return undefined;
  const givenMs = timeIn(headers, RECEIVED_HEADER) ?? toMilliseconds(adjustForClockStep(timestamp));
  return ownMs + runs.correction(timestamp, peer) + link.aheadMs - givenMs;
}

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
 * Properties. With a time of expiry, its Message Expiry Interval is set to 0.
 */
export function withOriginTimes(
  message: BorrowedMessage,
  { receivedMs, unsteppedMs, expiredMs }: OriginTimes,
): BorrowedMessage {
  if (receivedMs === undefined && expiredMs === undefined) return message;
  const headers = [...message.headers];
  if (receivedMs !== undefined) headers.push([RECEIVED_HEADER, String(receivedMs)]);
  const correctedMs = (unsteppedMs ?? -Infinity) + systemClock.steppedMs;
  if (correctedMs > 0 && correctedMs >= toMilliseconds(datedFrom(message.timestamp))) {
    const ageMs = toMilliseconds(message.timestamp) - correctedMs;
    // A clock that counts as equal may be slightly ahead, and a repeat must get the same time from it.
    headers.push([AGE_HEADER, String(ageMs < -2 * EQUAL_WITHIN_MS ? 0 : ageMs)]);
  }
  if (expiredMs === undefined) return { ...message, headers };
  // If the sender's clock is ahead, its time of expiry would still be in the future here.
  headers.push([EXPIRES_HEADER, String(Math.min(expiredMs, toMilliseconds(message.timestamp)))]);
  return { ...message, headers, properties: { ...message.properties, messageExpiry: 0 } };
}
