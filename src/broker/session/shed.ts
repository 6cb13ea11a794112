import type { LogFields } from "../../platform/log/log.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { isSystem } from "../../topics/filter.ts";
import type { Context } from "../context.ts";
import type { Session } from "./session.ts";

const WARN_EVERY_MS = 60_000;

/**
 * The time of the last warning about each session, in ms on the monotonic clock. It is kept outside
 * `Session` because most sessions never fill their queue.
 */
const warnedAt = new WeakMap<Session, number>();

const SHORTAGE_REMEDIES: ReadonlyMap<string | undefined, string> = new Map([
  ["disk_full", "make room on the disk"],
  ["low_memory", "raise limits.memory"],
]);

/** The log fields of a full queue. `remedy` applies unless a shortage kept the queue from growing. */
export function fullQueueFields(cause: string | undefined, remedy: string): LogFields {
  return {
    ...cause && cause !== "queue_full" && { shortage: cause },
    remedy: SHORTAGE_REMEDIES.get(cause) ?? remedy,
  };
}

export function shedForRoom(session: Session, { counters, clock, log }: Context, cause?: string) {
  counters.sessionDeliveriesDropped.add("session_queue_full");
  const now = clock.monotonic();
  if (now - (warnedAt.get(session) ?? -Infinity) < WARN_EVERY_MS) return;
  warnedAt.set(session, now);
  log.warn("a subscriber's queue is full; its oldest messages are dropped", {
    client: session.clientId,
    ...fullQueueFields(cause, "raise limits.session_queue_bytes, or use an append channel"),
  });
}

/** Reports a delivery at QoS 1 or 2 that was dropped for its size. */
export function lostForSize(session: Session, message: BorrowedMessage, context: Context): void {
  // This is the copy for a new subscription. The retained message itself is still there.
  if (message.retain && message.onlyFor !== "") return;
  // The end of the alert could be too large as well, and would raise it again.
  if (!isSystem(message.topic)) context.subscriberLosses.ofSession(session, "too_large");
}

/** A drop at QoS 0 can happen for every message, so it is logged only at debug level. */
export function shedAtOnce(session: Session, topic: string, { counters, log }: Context): void {
  counters.deliveriesDropped++;
  if (!log.enabled("debug")) return;
  log.debug("dropped a QoS 0 delivery at a full outbound queue", {
    client: session.clientId,
    topic,
  });
}
