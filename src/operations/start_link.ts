/**
 * The access token in the dashboard link that the broker prints at startup. Anyone with the token
 * may see payloads and run administrative actions. The token is not stored, so each start creates a
 * new one.
 */
import { Buffer } from "node:buffer";
import { randomBytes, timingSafeEqual } from "node:crypto";
import type { Settings } from "../config/settings.ts";

/**
 * The user name shown in the log and on the dashboard for someone who used the login link printed
 * at startup. No real user can have this name, because a name in a password file cannot contain a
 * colon.
 */
export const LINK_USER = "link:start";

/**
 * Creates the access token for the dashboard link that is printed at startup. Returns undefined in
 * two cases:
 *
 * - The configuration explicitly sets `actions: false`.
 * - The configuration file sets every key that saguin's first releases required. Such a file keeps
 *   the defaults of those releases.
 */
export function tokenFor(settings: Settings): string | undefined {
  const actions = settings.at("broker.operations.actions");
  if (settings.complete || actions?.written && actions.value === false) return undefined;
  return randomBytes(18).toString("base64url");
}

/** Returns true if the value of an Authorization header carries `token`. */
export function carriesToken(authorization: string | undefined, token: string): boolean {
  const [given, right] = [Buffer.from(authorization ?? ""), Buffer.from(`Bearer ${token}`)];
  return given.length === right.length && timingSafeEqual(given, right);
}
