import { type Login, StorageFailure, type StoredWill } from "../../storage/contract.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { SessionAccess } from "../session/access.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { AccessControl } from "../../auth/acl/access.ts";
import { accountOf, isAnonymous } from "../../auth/identity.ts";
import { type Lapse, USER_REMOVED } from "../../auth/login.ts";
import type { Identity } from "../../auth/source.ts";
import { NAME_TAKEN } from "../../auth/sources.ts";

/** A CONNECT that has passed every check that needs only the packet and the credentials. */
export interface ConnectRequest {
  /** Never empty, because the listener assigns one if the client sent none. */
  readonly clientId: string;
  /** Empty for an anonymous client. */
  readonly user: string;
  /** Absent before authentication. */
  readonly login?: Login;
  /**
   * The client id exactly as the CONNECT contained it, which may be empty. The `client_ids:` rules
   * of an ACL file are checked against this value.
   */
  readonly sentClientId: string;
  /** Undefined if nothing can limit the session. */
  readonly access: SessionAccess | undefined;
  readonly level: 4 | 5;
  readonly cleanStart: boolean;
  readonly bridge?: boolean;
  /** True if that other broker is a saguin. */
  readonly saguin?: boolean;
  /** Set if that saguin runs on a restored copy of its database. */
  readonly copyId?: string;
  /**
   * The requested session expiry in seconds. For MQTT 3.1.1 it is 0 with Clean Session, and "never"
   * without.
   */
  readonly expiry: number;
  readonly receiveMaximum: number;
  readonly will: StoredWill | undefined;
}

/** The listener writes the CONNACK and then calls `complete`, or `abandon` if the write failed. */
export interface SessionClaim {
  readonly session: Session;
  readonly sessionPresent: boolean;
  readonly expiry: number;
  /** The flush that the CONNACK must follow, if any. `Sessions.claim` waits for it. */
  readonly flushed?: Promise<unknown> | undefined;
  /** Returns the channels in which retention has deleted records that the resumed session was owed. */
  gaps?(): readonly string[];
  /**
   * Call it after the CONNACK is written.
   * @param told the channels of `gaps` that the CONNACK has named
   */
  complete(link: ClientLink, told?: readonly string[]): void;
  /** Undoes the effects of the accepted CONNECT and restores the previous session state. */
  abandon(): void;
}

/**
 * The result of a CONNECT that lost its session to a newer CONNECT with the same client id. The
 * client gets a CONNACK and is then disconnected with `0x8E` (Session taken over).
 */
export interface PassedOver {
  readonly passedOver: true;
  readonly sessionPresent: boolean;
  readonly expiry: number;
}

export function logIn(session: Session, { user, access, login }: ConnectRequest): void {
  session.identify(user, access);
  session.lifetime.login = login;
}

export function noteConnection(
  session: Session,
  { login, cleanStart, bridge, saguin, copyId }: ConnectRequest,
  { listener, address }: ClientLink,
): void {
  session.lifetime.bridge = bridge === true;
  session.lifetime.saguin = saguin === true;
  session.lifetime.copyId = copyId;
  session.lifetime.lastConnection = {
    listener,
    address,
    keepAlive: login?.keepAlive ?? 0,
    cleanStart,
  };
}

export function storeRefusal(failure: StorageFailure, hasWill: boolean): Refusal {
  if (failure.kind === "full" && hasWill) {
    return {
      code: Reason.QuotaExceeded,
      reason: "the session store has no room for the Will",
      counted: "session store full",
    };
  }
  return { code: Reason.ImplementationSpecificError, reason: failure.message };
}

/** If the claim's flush fails, its writes are undone and the CONNECT is refused. */
export async function afterFlush(claim: SessionClaim): Promise<SessionClaim | Refusal> {
  try {
    await claim.flushed;
    return claim;
  } catch (error) {
    if (!(error instanceof StorageFailure)) throw error;
    claim.abandon();
    return storeRefusal(error, false);
  }
}

export const ANOTHER_USERS: Refusal = {
  code: Reason.ClientIdentifierNotValid,
  reason: "the client id belongs to a session of another user",
  cause:
    "the client id belongs to a session of another user; see shared_client_ids of the ACL file",
};

/** A bridge takes some other codes for a refusal of its User Properties, and would try without them. */
export const ORIGINAL_IS_ALIVE: Refusal = {
  code: Reason.ServerBusy,
  reason: "this is a restored copy of a gateway that is still connected; it is admitted when " +
    "that connection ends or misses its Keep Alive",
};

/**
 * Returns true if a restored copy asks for a session whose connection is alive. It may replace its
 * own connection, and one without a Keep Alive, whose death would never show.
 */
export function isCopyOfLiving({ copyId }: ConnectRequest, held: Session | undefined): boolean {
  if (copyId === undefined || held?.link === undefined || held.link.open === false) return false;
  return held.lifetime.copyId !== copyId && held.lifetime.lastConnection.keepAlive > 0;
}

const ID_NARROWED: Lapse = {
  why: "the user may no longer have this client id",
  userRemains: false,
};

/** Returns why the session's last login is no longer valid, or undefined if it still is. */
export function sessionLapse(session: Session, control: AccessControl): Lapse | undefined {
  const { login } = session.lifetime;
  if (login === undefined) return undefined;
  return session.access?.removed ? USER_REMOVED : loginLapse(login, session.clientId, control);
}

function loginLapse(
  login: Login,
  clientId: string,
  control: AccessControl,
): Lapse | undefined {
  const sentId = login.assignedId ? "" : clientId;
  return control.admits(login.user, sentId, login.listener) ? control.lapse(login) : ID_NARROWED;
}

/**
 * Returns true if the session's user was a run-time user who has been removed. Nobody resumes such a
 * session, because a user who is added under the same name is somebody else.
 */
export function isOfRemovedUser({ lifetime: { login } }: Session, control: AccessControl): boolean {
  return login?.source === "users" && control.lapse(login) === USER_REMOVED;
}

export function accountOfSession({ user, lifetime }: Session): string {
  return accountOf({ user, source: lifetime.login?.source });
}

/** A session that was stored without a login has only the name in its Will, and no listener. */
function namesNoSource({ lifetime: { login } }: Session): boolean {
  return login === undefined || login.listener === "";
}

/**
 * Decides whether `who` may connect with the client id of the existing session `held`.
 * @return one of:
 * - "resume": the user may continue the session. Normally only its owner may.
 * - "replace": the user may start a new session, but gets none of the old messages. This happens,
 *   for example, if the owner's account was removed.
 * - "none": the user may not use the client id.
 */
export function rightTo(
  held: Session | undefined,
  who: Pick<Identity, "user" | "source">,
  control: AccessControl,
): "resume" | "replace" | "none" {
  if (held !== undefined && isOfRemovedUser(held, control)) return "replace";
  if (held === undefined) return "resume";
  if (isAnonymous({ user: held.user, source: held.lifetime.login?.source })) return "resume";
  if (accountOfSession(held) === accountOf(who)) return "resume";
  if (held.user === who.user && namesNoSource(held)) return "resume";
  if (control.acl?.shares(held.clientId)) return "resume";
  if (!held.durable && held.link === undefined) return "replace";
  const lapse = sessionLapse(held, control);
  // The owner can no longer log in, and must not keep the id from the user who now has its name.
  if (lapse === NAME_TAKEN && held.user === accountOf(who)) return "replace";
  return lapse?.userRemains === false ? "replace" : "none";
}
