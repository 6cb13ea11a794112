import { adjustForClockStep, type Nanoseconds } from "../../platform/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeSource } from "../outbound/rule.ts";

/** Returns true if `value`, a topic's last local message, is on its way to the remote broker. */
export type IsPending = (value: Message) => boolean;

/**
 * Returns a function that tests whether a local message was still waiting in `source` to be sent at
 * the time `now`. The function's result does not change when the message is sent later. A message
 * that is newer than `now` counts as waiting.
 */
export function pendingIn(source: BridgeSource, now: Nanoseconds): IsPending {
  const topics = source.pendingTopics?.();
  const { lag, since } = source.unheld ?? source;
  // A source with a backlog but no oldest time has not read its backlog yet.
  const from = topics !== undefined || lag === 0 ? now : since ?? 0n;
  return ({ topic, timestamp }) =>
    adjustForClockStep(timestamp) >= adjustForClockStep(from) || topics?.has(topic) === true;
}

/**
 * Returns a function that tests whether a local message on `topic` still waits in `source` to be
 * sent to the remote broker.
 */
export function pendingOn(source: BridgeSource, topic: string): IsPending {
  const held = source.holds?.(topic);
  if (held !== undefined) return () => held;
  const { lag, since } = source.unheld ?? source;
  return ({ timestamp }) =>
    lag > 0 && adjustForClockStep(timestamp) >= adjustForClockStep(since ?? 0n);
}
