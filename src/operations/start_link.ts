/**
 * The access token in the dashboard link that the broker prints at startup. Anyone with the token
 * may see payloads and run administrative actions. The token is not stored, so each start creates a
 * new one.
 */
import { Buffer } from "node:buffer";
import { randomBytes, timingSafeEqual } from "node:crypto";
import type { ConfigurationPair } from "../config/in_force.ts";
import type { Settings } from "../config/settings.ts";
import { isInContainer } from "../platform/container.ts";

/** The user of the startup link. No real user has this name, because it contains a colon. */
export const LINK_USER = "link:start";

/** Returns undefined if the settings give no link. */
export function tokenFor(loaded: ConfigurationPair): string | undefined {
  // A container's terminal is written to its log too.
  const isPrivate = Deno.stderr.isTerminal() && !isInContainer();
  return hasStartLink(loaded, isPrivate) ? randomBytes(18).toString("base64url") : undefined;
}

/** @param isPrivate true if only the person who starts the broker reads standard error */
export function hasStartLink(
  { configuration, settings }: ConfigurationPair,
  isPrivate: boolean,
): boolean {
  const listeners = configuration.operations?.listeners ?? [];
  const hasPasswords = listeners.some(({ passwordFile }) => passwordFile !== undefined);
  const wanted = settings.block("broker").flag("start_link") ?? (isPrivate && !hasPasswords);
  return wanted && !hidesPayloads(settings);
}

/** Returns true if `actions: false` is written, and is not just the default. */
export function hidesPayloads(settings: Settings): boolean {
  const actions = settings.at("broker.operations.actions");
  return actions?.written === true && actions.value === false;
}

export function carriesToken(authorization: string | undefined, token: string): boolean {
  const given = Buffer.from(authorization ?? "");
  const right = Buffer.from(`Bearer ${token}`);
  return given.length === right.length && timingSafeEqual(given, right);
}
