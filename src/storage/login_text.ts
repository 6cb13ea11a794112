import type { Login } from "./contract.ts";

/**
 * Parses the stored JSON that describes how a session's client logged in (user, listener and so
 * on). Returns undefined if the text is invalid.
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
