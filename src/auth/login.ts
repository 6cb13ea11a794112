/**
 * Checks whether an earlier login is still valid after the password file or the TLS files were
 * reloaded.
 */
import { createHash } from "node:crypto";
import type { Login } from "../storage/contract.ts";
import type { ListenerAccess } from "./identity.ts";
import type { Credential } from "./password_file.ts";

export interface Lapse {
  readonly why: string;
  /**
   * True if the user still exists, for example if only the password was changed. The user's MQTT
   * sessions are then kept, so that clients can resume them with a new login.
   */
  readonly userRemains: boolean;
  /** True if the Will is still published, because nothing suggests that a thief has chosen it. */
  readonly keepsWill?: boolean;
}

interface CertificateTrust {
  /** Returns the reason why the certificate is no longer accepted, or undefined if it still is. */
  withdrawn(certificate: NonNullable<Login["certificate"]>): string | undefined;
}

export const LOGIN_REQUIRED: Lapse = {
  why: "the listener now requires a user name and a password",
  userRemains: true,
};

export const USER_REMOVED: Lapse = { why: "the user was removed", userRemains: false };

/** The session is kept, so that the client can resume it with a fresh token. */
export const LOGIN_EXPIRED: Lapse = {
  why: "the login has expired",
  userRemains: true,
  keepsWill: true,
};

/**
 * Returns a fingerprint of the user's password hash. It is stored with MQTT sessions to detect
 * later that the password was changed. The fingerprint does not reveal the salt, so it does not
 * help an attacker to guess the password.
 */
export function passwordMark({ passwords }: ListenerAccess, user: string): string | undefined {
  const credential = passwords?.credentials.get(user);
  return credential && marks.getOrInsertComputed(credential, markOf);
}

const marks = new WeakMap<Credential, string>();

function markOf({ hash }: Credential): string {
  return createHash("sha256").update(hash).digest("base64").slice(0, 16);
}

/** Returns the reason why the login would be refused now, or undefined if it is still valid. */
export function lapseOf(
  { user, passwordMark: mark, certificate, source }: Pick<
    Login,
    "user" | "passwordMark" | "certificate" | "source"
  >,
  listener: ListenerAccess,
  trust: CertificateTrust | undefined,
): Lapse | undefined {
  if (certificate !== undefined) {
    const why = trust === undefined ? "the listener has no TLS" : trust.withdrawn(certificate);
    if (why !== undefined) return { why, userRemains: false };
  }
  // The mark of a login source is checked by that source.
  if (mark === undefined || source !== undefined) return undefined;
  const now = passwordMark(listener, user);
  if (now === undefined) return USER_REMOVED;
  return now === mark ? undefined : { why: "the password was changed", userRemains: true };
}
