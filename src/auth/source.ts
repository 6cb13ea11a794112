/**
 * The interface of a login source: something other than a password file that knows users. The
 * sources are asked in the order of `LOGIN_SOURCES`, after the listener's password file.
 */
import type { Configuration, Limits } from "../config/configuration.ts";
import type { LoginSourceName } from "../config/table/auth.ts";
import type { Problem } from "../platform/problem.ts";
import type { Family } from "../platform/exposition.ts";
import type { PreparedReload } from "../config/prepared_reload.ts";
import type { Log } from "../platform/log/log.ts";
import type { Clock } from "../platform/time/clock.ts";
import type { Timers } from "../platform/time/timers.ts";
import type { Login, LoginRights, Provider } from "../storage/contract.ts";
import type { AccessControl } from "./acl/access.ts";
import type { Lapse } from "./login.ts";
import type { PasswordChecker } from "./password_checker.ts";

export type { LoginRights, LoginSourceName };

export type LoginProtocol = "mqtt" | "amqp" | "http";

/** The result of a successful login, as far as it does not depend on the protocol. */
export type Identity = Pick<Login, "user" | "passwordMark" | "source" | "rights" | "expiresAt">;

export interface LoginAttempt {
  /** Empty if the client sent none. */
  readonly user: string;
  /** A copy of the password, which the source may keep. It is empty if the client sent none. */
  readonly password: Uint8Array;
  /** Undefined for AMQP and HTTP. */
  readonly clientId: string | undefined;
  /** True if the listener replaces the client id with the user name. */
  readonly clientIdFromUser?: boolean;
  /** The peer's address as the log shows it, such as `10.0.0.7:50312`. */
  readonly address: string;
  /** True if the client is admitted as anonymous unless a source knows it. */
  readonly mayBeAnonymous?: boolean;
  /** The name in the client's verified certificate, on a listener that does not log in by it. */
  readonly proved?: string | undefined;
  readonly listener: string;
  readonly protocol: LoginProtocol;
  /** Returns true once the client has left, so that waiting work can be skipped. */
  readonly gone: () => boolean;
}

/** A source's answer. A `cause` goes to the log and never to the client. */
export type SourceAnswer =
  | {
    readonly answer: "admit";
    /** The user name, if it is not the one that was sent. */
    readonly user?: string;
    /** Without rights, the login gets what the ACL file gives its user name. */
    readonly rights?: LoginRights;
    /** The time in Unix milliseconds at which the login's connections end. */
    readonly expiresAt?: number;
    /** A short text that is no secret. It is stored as the login's `passwordMark`, for `lapse`. */
    readonly mark?: string;
  }
  | { readonly answer: "refuse"; readonly cause: string }
  /** The source does not know the name, so the next source is asked. */
  | { readonly answer: "unknown" }
  /** The source cannot decide now. The client is told to try again, and no other source is asked. */
  | { readonly answer: "unavailable"; readonly cause: string };

export interface LoginSource {
  /** True if the source is asked about a client without a user name, and may admit it as such. */
  readonly takesNameless?: boolean;
  /** The memory that a check of the source's costliest password hash takes. */
  readonly checkBytes?: number;
  check(attempt: LoginAttempt): Promise<SourceAnswer>;
  /**
   * Takes as long as `check` does for a wrong password. It is called for a name that nobody knows,
   * unless the listener has a password file that does the same.
   */
  pretendToCheck?(attempt: LoginAttempt): Promise<void>;
  /**
   * Returns the login that the same password would give with another client id, which `lapse` then
   * judges. Without this method, or if it returns undefined, `check` has to be asked again.
   */
  withClientId?(login: Identity, clientId: string | undefined): Identity | undefined;
  /** Returns true if the name belongs to this source, so that no later source may admit it. */
  knows?(user: string): boolean;
  /**
   * Returns why a login that this source admitted, perhaps before a restart, is no longer valid.
   * Expiry is checked elsewhere.
   */
  lapse?(login: Identity): Lapse | undefined;
  /** Returns why a client certificate or a trusted proxy may not give this name now. */
  lapseOfProved?(user: string): Lapse | undefined;
  /**
   * Returns the user's rights at this moment. If a source has this method, its logins carry no
   * rights of their own. Return `NO_RIGHTS` for a user who is gone.
   */
  rightsOf?(user: string): LoginRights | undefined;
  /**
   * Prepares a reload. All logins are reviewed after it is applied.
   * @param next the configuration that is in force after the reload
   * @throws Error with one sentence, and then nothing is reloaded
   */
  reread?(next: Configuration): PreparedReload | Promise<PreparedReload>;
  readonly families?: readonly Family<unknown>[];
  /** Returns the entries for the page's list of what needs attention. */
  problems?(): readonly Problem[];
  /** Stops timers and requests. Storage is still open. */
  close?(): void | Promise<void>;
}

export interface SourceContext {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  readonly limits: Limits;
}

/** What a source gets when it is opened. Storage is open, and no session is restored yet. */
export interface SourceHost {
  readonly context: SourceContext;
  readonly access: AccessControl;
  readonly providers: ReadonlyMap<string, Provider>;
  readonly configuration: Configuration;
  readonly checker: PasswordChecker;
  /** Returns true if a password file of any listener has this user. */
  inPasswordFile(user: string): boolean;
  /** Returns true if the user has an open MQTT connection. */
  isConnected(user: string): boolean;
  /**
   * Applies changed answers of `lapse` and `rightsOf` to all sessions and to all MQTT, AMQP and HTTP
   * connections. New rights hold when it returns, and lapsed logins have ended when it resolves.
   */
  changed(): Promise<void>;
  /**
   * Does what `changed` does, but looks only at the logins with this name.
   * @param rights false if the answer of `rightsOf` is as before, so that cached rules stay valid
   */
  userChanged(user: string, rights: boolean): Promise<void>;
}
