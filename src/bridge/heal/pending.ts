import { adjustForClockStep, type Nanoseconds } from "../../platform/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeSource } from "../outbound/rule.ts";

/** Returns true if a local value is on its way to the peer. */
export type IsPending = (value: Message) => boolean;

/**
 * Returns a test for the values that `source` has not delivered at the time `now`. The test keeps
 * its result when the source delivers them later. Values from after `now` count as pending too.
 */
export function pendingIn(source: BridgeSource, now: Nanoseconds): IsPending {
  const topics = source.pendingTopics?.();
  const { lag, since } = source.unheld ?? source;
  // A source with a backlog but no oldest time has not read its backlog yet.
  const from = topics !== undefined || lag === 0 ? now : since ?? 0n;
  return ({ topic, timestamp }) =>
    adjustForClockStep(timestamp) >= adjustForClockStep(from) || topics?.has(topic) === true;
}

/** Returns the same test as `pendingIn`, but only for the values of one topic. */
export function pendingOn(source: BridgeSource, topic: string): IsPending {
  const held = source.holds?.(topic);
  if (held !== undefined) return () => held;
  const { lag, since } = source.unheld ?? source;
  return ({ timestamp }) =>
    lag > 0 && adjustForClockStep(timestamp) >= adjustForClockStep(since ?? 0n);
}
