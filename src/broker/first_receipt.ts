import { adjustForClockStep, NANOSECONDS_PER_MS, toMilliseconds } from "../platform/time/clock.ts";
import type { BorrowedMessage, Headers } from "../storage/record.ts";

/** Holds the Unix time in ms at which a bridged message first reached any broker. */
export const RECEIVED_HEADER = "saguin-received";

/** Returns the Unix time in ms that the User Property `name` holds, if it holds a valid time. */
export function timeIn(headers: Headers, name: string): number | undefined {
  const text = headers.find((header) => header[0] === name)?.[1];
  return text !== undefined && /^\d{1,13}$/.test(text) ? Number(text) : undefined;
}

/**
 * Returns the Unix time in ms at which the first broker received a message. That broker is this
 * one, unless the message came over a bridge from another saguin.
 */
export function firstReceivedMs(message: BorrowedMessage): number {
  return (message.bridge === "" ? undefined : timeIn(message.headers, RECEIVED_HEADER)) ??
    toMilliseconds(adjustForClockStep(message.timestamp));
}

/**
 * Returns a bridged message with its timestamp set to the time at which it first reached any
 * broker. The timestamp is never moved forward. A later time would only mean that the other
 * broker's clock is ahead.
 */
export function atFirstReceipt<M extends BorrowedMessage>(message: M): M {
  const earlierMs = toMilliseconds(message.timestamp) - firstReceivedMs(message);
  if (message.bridge === "" || earlierMs <= 0) return message;
  // The subtraction keeps the digits below a millisecond, which count the steps of the clock.
  return { ...message, timestamp: message.timestamp - BigInt(earlierMs) * NANOSECONDS_PER_MS };
}
