/**
 * The token in the link that the broker prints at its start. The holder of the token may see
 * payloads and run actions. The token exists only in memory, so each start has a new token.
 */
import { Buffer } from "node:buffer";
import { randomBytes, timingSafeEqual } from "node:crypto";
import type { Settings } from "../config/settings.ts";

/**
 * The user name of the token's holder, in the log and on the page. No operator can have this name,
 * because a name in a password file cannot contain a colon.
 */
export const LINK_USER = "link:start";

/**
 * Creates the token, or returns undefined if the configuration gets none. A complete configuration
 * file gets none, and neither does a configuration that writes `actions: false`.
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
