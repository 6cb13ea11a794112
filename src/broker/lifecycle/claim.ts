import type { Login, StorageFailure, StoredWill } from "../../storage/contract.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { SessionAccess } from "../session/access.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";

/** A CONNECT after every check that depends on the packet and the credentials alone. */
export interface ConnectRequest {
  /** Never empty: the listener assigned one if the client sent none. */
  readonly clientId: string;
  /** The proved identity; empty for none. */
  readonly user: string;
  /** How the user was proved; absent before that. */
  readonly login?: Login;
  /** The client id as the CONNECT has it, maybe empty: `client_ids:` of an ACL file is about this one. */
  readonly sentClientId: string;
  /** What an ACL file lets the client do; undefined without such a file. */
  readonly access: SessionAccess | undefined;
  readonly level: 4 | 5;
  readonly cleanStart: boolean;
  /** Seconds; for 3.1.1, 0 or "never" by its clean session flag. */
  readonly expiry: number;
  readonly receiveMaximum: number;
  readonly will: StoredWill | undefined;
}

/** A CONNECT that may go on: CONNACK is written between the claim and its completion. */
export interface SessionClaim {
  readonly session: Session;
  readonly sessionPresent: boolean;
  /** Granted expiry in seconds. */
  readonly expiry: number;
  /** CONNACK is written: the claim becomes ownership. */
  complete(link: ClientLink): void;
  /** CONNACK could not be written: everything is as it was. */
  abandon(): void;
}

/** A CONNECT that a newer one passed: CONNACK, then `0x8E`. */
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
  { login, cleanStart }: ConnectRequest,
  { listener, address }: ClientLink,
): void {
  session.lifetime.lastConnection = {
    listener,
    address,
    keepAlive: login?.keepAlive ?? 0,
    cleanStart,
  };
}

/** What a CONNECT hears when the session store refused. */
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
