/** Carries the times of a message from the broker that first received it to other brokers. */
import { adjustForClockStep, toMilliseconds } from "../../platform/clock.ts";
import type { Headers, Message } from "../../storage/record.ts";

/** The User Property with the Unix time in ms at which the first broker received the message. */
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
export function firstReceivedMs(message: Message): number {
  return (message.bridge === "" ? undefined : timeIn(message.headers, RECEIVED_HEADER)) ??
    toMilliseconds(adjustForClockStep(message.timestamp));
}
