/**
 * Adds and parses the User Property `saguin-place`, which tells a bridge where a delivered message
 * is stored. The bridge uses it to detect duplicates, which this broker can send after a lost
 * session or a restore.
 */
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Headers, Offset } from "../../storage/record.ts";
import type { Routes } from "../routes.ts";
import type { BorrowedDelivery } from "../session/link.ts";

const PLACE_HEADER = "saguin-place";
const LATEST = "latest";
const REPLACED = "replaced";
/** Marks a value that this broker has replaced with a newer value from the receiving bridge. */
export const REPLACED_LABEL: Headers[number] = [PLACE_HEADER, REPLACED];
const LOG_PLACE = /^(\d{1,15});(\d{1,15});(.{1,256})$/;

/** A message in an `append` channel. `ms` is the Unix time at which it was stored. */
export interface LogPlace {
  readonly channel: string;
  readonly offset: Offset;
  readonly ms: number;
}

/** Returns undefined unless the message is in an `append` or `latest` channel. */
export function placeLabel(
  routes: Routes,
  { message, labels }: BorrowedDelivery,
): Headers[number] | undefined {
  const offset = labels.find(([name]) => name === "saguin-offset")?.[1];
  const channel = offset === undefined ? undefined : routes.holder(message.topic);
  if (channel?.kind === "latest") return [PLACE_HEADER, LATEST];
  if (channel?.kind !== "append") return undefined;
  return [PLACE_HEADER, `${offset};${toMilliseconds(message.timestamp)};${channel.name}`];
}

/** Returns undefined if the property is absent or invalid. */
export function placeIn(
  userProperties: Headers = [],
): LogPlace | typeof LATEST | typeof REPLACED | undefined {
  const text = userProperties.find(([name]) => name === PLACE_HEADER)?.[1];
  if (text === undefined || text === LATEST || text === REPLACED) return text;
  const found = LOG_PLACE.exec(text);
  return found ? { offset: Number(found[1]), ms: Number(found[2]), channel: found[3] } : undefined;
}
