import type { Login } from "./contract.ts";

/** A session's login as every provider stores it, in JSON; undefined when the text is none. */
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
