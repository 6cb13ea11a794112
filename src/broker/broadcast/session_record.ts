import type { SessionRecord } from "../../storage/contract.ts";
import type { Session } from "../session/session.ts";
import { LARGEST_PACKET_ID } from "../session/window.ts";
import { logReaders } from "./log_reader.ts";

/** What is stored of a session. The store refuses a window that more is on the wire of than it holds. */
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
 * How many in-flight rows the store must allow: the Receive Maximum, or what an earlier connection left
 * if that is more. Rows of channels come on top, because they take no room while they are withheld.
 */
export function storedWindow(session: Session, receiveMaximum: number): number {
  const window = logReaders.of(session)?.window;
  if (window === undefined) return receiveMaximum;
  return Math.min(
    Math.max(receiveMaximum, window.size) + window.channelRowCount,
    LARGEST_PACKET_ID,
  );
}
