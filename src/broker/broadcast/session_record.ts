import type { SessionRecord } from "../../storage/contract.ts";
import type { Session } from "../session/session.ts";
import { LARGEST_PACKET_ID } from "../session/window.ts";
import { logReaders } from "./log_reader.ts";

/**
 * Builds the record that the session store keeps for a session. The record's `window` field must be
 * at least the number of stored in-flight messages, or the store refuses the write.
 */
export function sessionRecord(session: Session): SessionRecord {
  return {
    clientId: session.clientId,
    expiry: session.lifetime.expiry,
    awaySince: session.lifetime.awaySince,
    subscriptions: [...session.subscriptions.values()],
    login: session.lifetime.login,
    will: session.will.unpublished?.will ?? session.will.armed,
    willDue: session.will.unpublished?.due ?? session.will.due,
    window: storedWindow(session, session.outbox.window.receiveMaximum),
  };
}

/**
 * Returns how many in-flight messages the session store must accept for a session. The base is the
 * Receive Maximum, or the number left in flight by an earlier connection if that is larger.
 * Deliveries from channels are added, because those that the ACL holds back do not count towards
 * the Receive Maximum.
 */
export function storedWindow(session: Session, receiveMaximum: number): number {
  const window = logReaders.of(session)?.window;
  if (window === undefined) return receiveMaximum;
  return Math.min(
    Math.max(receiveMaximum, window.size) + window.channelRowCount,
    LARGEST_PACKET_ID,
  );
}
