import {
  adjustForClockStep,
  fromMilliseconds,
  type Nanoseconds,
  toMilliseconds,
} from "../platform/time/clock.ts";
import type { BorrowedMessage, Headers } from "../storage/record.ts";

/** Holds the Unix time in ms at which a bridged message first reached any broker. */
export const RECEIVED_HEADER = "saguin-received";

/**
 * Holds the ms from that moment to the message's timestamp, if the brokers on its way have compared their
 * clocks. Unlike a time, it stays true when this broker's clock is set.
 */
export const AGE_HEADER = "saguin-age";

/** Returns the signed number of ms that the User Property `name` holds, if it holds one. */
export function differenceIn(headers: Headers, name: string): number | undefined {
  const text = headers.find((header) => header[0] === name)?.[1];
  return text !== undefined && /^-?\d{1,13}$/.test(text) ? Number(text) : undefined;
}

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
 * Returns the Unix time in ms by this broker's clock at which the first broker received a message, or
 * undefined if only another broker's clock tells.
 */
export function correctedReceiptMs({ timestamp, headers }: BorrowedMessage): number | undefined {
  const ageMs = differenceIn(headers, AGE_HEADER);
  if (ageMs === undefined && timeIn(headers, RECEIVED_HEADER) !== undefined) return undefined;
  return toMilliseconds(adjustForClockStep(timestamp)) - (ageMs ?? 0);
}

/**
 * Returns a bridged message with the timestamp of its rows, which is never moved forward.
 * @param receivedAt that of the route. Only `origin` takes a time that could not be corrected.
 */
export function atRowTime<M extends BorrowedMessage>(
  message: M,
  receivedAt: "here" | "origin" | undefined,
): M {
  if (message.bridge === "" || receivedAt === "here") return message;
  const earlierMs = differenceIn(message.headers, AGE_HEADER) ??
    (receivedAt ? toMilliseconds(message.timestamp) - firstReceivedMs(message) : 0);
  return earlierMs > 0
    ? { ...message, timestamp: earlierBy(message.timestamp, earlierMs) }
    : message;
}

/** Keeps the digits below a millisecond, which name the run of the broker and the steps of its clock. */
export function earlierBy(stamp: Nanoseconds, ms: number): Nanoseconds {
  return stamp - fromMilliseconds(ms);
}
