import type { Login, SessionRecord } from "../../storage/contract.ts";
import type { Session } from "./session.ts";
import { LARGEST_PACKET_ID } from "./window.ts";

/** The client id for a write to the session store that changes only shared subscriptions. */
export const NO_SESSION = "";

/**
 * The record's `window` field is the maximum number of in-flight messages. The store refuses a
 * write that exceeds this maximum.
 */
export function sessionRecord(session: Session): SessionRecord {
  return {
    clientId: session.clientId,
    expiry: session.lifetime.expiry,
    awaySince: session.lifetime.awaySince,
    subscriptions: [...session.subscriptions.values()],
    login: storedLogin(session, session.lifetime.login),
    will: session.will.unpublished?.will ?? session.will.armed,
    willDue: session.will.unpublished?.due ?? session.will.due,
    window: storedWindow(session, session.outbox.window.receiveMaximum),
  };
}

/** Adds to a login what the session keeps from one connection to the next. */
export function storedLogin(
  session: Session,
  login: Login | undefined,
  { isCapped }: Pick<Session["lifetime"], "isCapped"> = session.lifetime,
): Login | undefined {
  if (login === undefined) return undefined;
  const { lifetime, lifetime: { epoch, refusedReleases }, durable, outbox } = session;
  if (login.isCapped !== isCapped) login = { ...login, isCapped };
  const live = durable ? outbox.deletionsFrom : undefined;
  const deletionsFrom = lifetime.joined ? live : lifetime.login?.deletionsFrom;
  if (login.deletionsFrom !== deletionsFrom) login = { ...login, deletionsFrom };
  if (epoch + refusedReleases === 0 && !login.packetIds) return login;
  return { ...login, packetIds: { epoch, refusedReleases } };
}

/**
 * Returns how many in-flight messages may be stored for a session, which is the sum of:
 *
 * - The client's Receive Maximum. If more messages are still in flight from an earlier connection,
 *   their number is used instead.
 * - The number of stored in-flight messages that come from channels. If the client loses its read
 *   permission, these messages stay stored but stop counting against Receive Maximum. So they need
 *   room of their own.
 */
export function storedWindow(session: Session, receiveMaximum: number): number {
  const { rows } = session;
  if (rows === undefined) return receiveMaximum;
  return Math.min(
    Math.max(receiveMaximum, rows.log.size) + rows.channelRowCount,
    LARGEST_PACKET_ID,
  );
}
