import type { SessionRecord } from "../../storage/contract.ts";
import type { Session } from "../session/session.ts";
import { logReaders } from "./log_reader.ts";

/** What is stored of a session. The store refuses a window that more is on the wire of than it holds. */
export function sessionRecord(session: Session): SessionRecord {
  return {
    clientId: session.clientId,
    expiry: session.lifetime.expiry,
    awaySince: session.lifetime.awaySince,
    subscriptions: [...session.subscriptions.values()],
    login: session.lifetime.login,
    will: session.will.armed,
    willDue: session.will.due,
    window: storedWindow(session, session.outbox.window.receiveMaximum),
  };
}

/** A Receive Maximum as it is stored: not below what an earlier connection left on the wire. */
export function storedWindow(session: Session, receiveMaximum: number): number {
  return Math.max(receiveMaximum, logReaders.of(session)?.window.size ?? 0);
}
