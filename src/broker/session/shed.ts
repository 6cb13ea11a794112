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

export function shedForRoom(session: Session, { counters, clock, log }: Context, cause?: string) {
  counters.sessionDeliveriesDropped.add("session_queue_full");
  const now = clock.monotonic();
  if (now - (warnedAt.get(session) ?? -Infinity) < WARN_EVERY_MS) return;
  warnedAt.set(session, now);
  log.warn("a session holds limits.session_queue_bytes: its oldest deliveries are dropped", {
    client: session.clientId,
    ...cause && cause !== "queue_full" && { shortage: cause },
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
