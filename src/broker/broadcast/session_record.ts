import type { SessionRecord } from "../../storage/contract.ts";
import type { Session } from "../session/session.ts";
import { LARGEST_PACKET_ID } from "../session/window.ts";
import { logReaders } from "./log_reader.ts";

/**
 * Builds the record that is stored for a session. Its `window` field is the maximum number of
 * in-flight messages. The store refuses a write that exceeds this maximum.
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
 * Returns the maximum number of in-flight messages that may be stored for a session. It is the sum
 * of two parts:
 *
 * - The client's Receive Maximum, or the current number of in-flight messages if an earlier
 *   connection left more.
 * - The number of stored deliveries from channels (configured message stores). They need extra
 *   room, because deliveries that the ACL blocks can exceed the Receive Maximum.
 */
export function storedWindow(session: Session, receiveMaximum: number): number {
  const window = logReaders.of(session)?.window;
  if (window === undefined) return receiveMaximum;
  return Math.min(
    Math.max(receiveMaximum, window.size) + window.channelRowCount,
    LARGEST_PACKET_ID,
  );
}
