/**
 * The mark that a login keeps of its run-time user, and which later shows whether that login still
 * holds. It names which user of that name it was, the password and the MQTT client id. The digest
 * of the hash does not reveal the salt, so it helps nobody to guess the password.
 */
import { createHash } from "node:crypto";
import { type Lapse, USER_REMOVED } from "../login.ts";
import type { StoredUser } from "./user.ts";

export const DISABLED: Lapse = { why: "the user was disabled", userRemains: true };
const NEW_PASSWORD: Lapse = { why: "the password was changed", userRemains: true };
const OTHER_ID: Lapse = { why: "the user is pinned to another client id", userRemains: false };

/** @param clientId the MQTT client id that was sent, or undefined for another protocol */
export function markOf({ id, hash = "" }: StoredUser, clientId: string | undefined): string {
  return markWithClientId(`${id}.${digest(hash)}`, clientId);
}

/** Returns the mark of the same user and password with another client id. */
export function markWithClientId(mark: string, clientId: string | undefined): string {
  return [...mark.split(".", 2), ...clientId === undefined ? [] : [digest(clientId)]].join(".");
}

/** Returns why a login with this mark is not valid for the user who has its name now. */
export function lapseOfMark(mark: string, user: StoredUser | undefined): Lapse | undefined {
  const [id, hash, clientId] = mark.split(".");
  if (user?.id !== id) return USER_REMOVED;
  if (clientId !== undefined && user.clientId !== undefined && clientId !== digest(user.clientId)) {
    return OTHER_ID;
  }
  if (user.disabled) return DISABLED;
  return hash === digest(user.hash ?? "") ? undefined : NEW_PASSWORD;
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("base64url").slice(0, 16);
}
