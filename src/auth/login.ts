/** Whether what a client once proved still holds under the files that were read last. */
import { createHash } from "node:crypto";
import type { Login } from "../storage/contract.ts";
import type { ListenerAccess } from "./identity.ts";

export interface Lapse {
  readonly why: string;
  /** The user is still somebody here, and keeps its sessions for when it has the new password. */
  readonly userRemains: boolean;
}

/** The part of a listener's TLS settings that decides whether a client certificate is still trusted. */
export interface CertificateTrust {
  /** Returns the reason why the certificate is no longer accepted, or undefined if it still is. */
  withdrawn(certificate: NonNullable<Login["certificate"]>): string | undefined;
}

export const USER_REMOVED: Lapse = { why: "the user was removed", userRemains: false };

/**
 * Tells one line of a password file from the next one of the same user. It is stored with sessions, and
 * without the line's salt it is of no use for guessing the password.
 */
export function passwordMark({ passwords }: ListenerAccess, user: string): string | undefined {
  const hash = passwords?.credentials.get(user)?.hash;
  return hash && createHash("sha256").update(hash).digest("base64").slice(0, 16);
}

/** Why the login would not be accepted now; undefined while it would. */
export function lapseOf(
  { user, passwordMark: mark, certificate }: Pick<Login, "user" | "passwordMark" | "certificate">,
  listener: ListenerAccess,
  trust: CertificateTrust | undefined,
): Lapse | undefined {
  if (certificate !== undefined) {
    const why = trust === undefined ? "the listener has no TLS" : trust.withdrawn(certificate);
    if (why !== undefined) return { why, userRemains: false };
  }
  if (mark === undefined) return undefined;
  const now = passwordMark(listener, user);
  if (now === undefined) return USER_REMOVED;
  return now === mark ? undefined : { why: "the password was changed", userRemains: true };
}
