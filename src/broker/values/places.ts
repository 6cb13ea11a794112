/**
 * Tells a saguin bridge where a delivered message is stored. The bridge needs the place to
 * recognize the records that this broker sends again after a lost session or a restore.
 */
import { toMilliseconds } from "../../platform/clock.ts";
import type { Headers, Offset } from "../../storage/record.ts";
import type { Routes } from "../routes.ts";
import type { Delivery } from "../session/link.ts";

const PLACE_HEADER = "saguin-place";
const LATEST = "latest";
const LOG_PLACE = /^(\d{1,15});(\d{1,15});(.{1,256})$/;

/** The place of a record in an `append` channel, with the Unix time in ms at which it was stored. */
export interface LogPlace {
  readonly channel: string;
  readonly offset: Offset;
  readonly ms: number;
}

/** Returns the User Property with the place of a delivery, or undefined for an ordinary topic. */
export function placeLabel(
  routes: Routes,
  { message, labels }: Delivery,
): Headers[number] | undefined {
  const offset = labels.find(([name]) => name === "saguin-offset")?.[1];
  const channel = offset === undefined ? undefined : routes.holder(message.topic);
  if (channel?.kind === "latest") return [PLACE_HEADER, LATEST];
  if (channel?.kind !== "append") return undefined;
  return [PLACE_HEADER, `${offset};${toMilliseconds(message.timestamp)};${channel.name}`];
}

/** Returns the place that the User Properties of a delivery give, if they give one. */
export function placeIn(userProperties: Headers = []): LogPlace | typeof LATEST | undefined {
  const text = userProperties.find(([name]) => name === PLACE_HEADER)?.[1];
  if (text === undefined || text === LATEST) return text;
  const found = LOG_PLACE.exec(text);
  return found ? { offset: Number(found[1]), ms: Number(found[2]), channel: found[3] } : undefined;
}
