import type { Login } from "./contract.ts";

/**
 * Parses a session's login from the JSON text that all providers store. Returns undefined if the
 * text is invalid.
 */
export function parseLogin(text: string): Login | undefined {
  let login: Login | null;
  try {
    login = JSON.parse(text);
  } catch {
    return undefined;
  }
  const { user, listener, keepAlive, certificate } = login ?? {};
  const whole = typeof user === "string" && typeof listener === "string" &&
    typeof keepAlive === "number" && (certificate === undefined ||
      (Array.isArray(certificate?.authorities) && Array.isArray(certificate.serials)));
  return whole ? login! : undefined;
}
