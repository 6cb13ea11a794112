import { Buffer } from "node:buffer";
import type { LoginRights } from "../source.ts";

export interface UserRecord {
  readonly name: string;
  /**
   * The password hash as a password file holds it. A user without one cannot log in with any
   * password.
   */
  readonly hash?: string | undefined;
  readonly disabled: boolean;
  /**
   * Names of roles in the ACL file. An empty list allows nothing, so that removing the last role
   * cannot give more. With null, the ACL file's entry for the name decides.
   */
  readonly roles: readonly string[] | null;
  /** Only in stored records: 0.9.0 wrote this and null for an empty list if it had no ACL file. */
  readonly askedNoRoles?: true;
  /** The only MQTT client id with which the user may connect. Undefined allows every id. */
  readonly clientId?: string | undefined;
}

export interface StoredUser extends UserRecord {
  /**
   * A random text that is drawn when the user is added. Sessions remember it, so that a user who is
   * removed and added again is a different user, even with the same password hash.
   */
  readonly id: string;
}

export function withNewId(user: UserRecord): StoredUser {
  const id = Buffer.from(crypto.getRandomValues(new Uint8Array(9))).toString("base64url");
  return { ...user, id };
}

/** Returns the user's own rights, or undefined if the ACL file's entry for the name decides. */
export function rightsOfUser({ roles }: UserRecord): LoginRights | undefined {
  return roles === null ? undefined : { roles };
}

/** Returns a stored user with the roles that its operator asked for. */
export function asAsked({ askedNoRoles, ...user }: StoredUser): StoredUser {
  return askedNoRoles ? { ...user, roles: [] } : user;
}
