import { isIP } from "node:net";

export interface OriginRules {
  readonly sameOrigin: boolean;
  /** If this is empty and `sameOrigin` is false, the origin is not checked. */
  readonly allowedOrigins: readonly string[];
  /** The listener's own port, if it admits anonymous clients and has no TLS to prove its name. */
  readonly unguardedPort?: number;
}

/**
 * Returns true for a browser whose page claims to come from the listener itself, under a host name.
 * The listener serves no pages, so a website has pointed its name at this machine (DNS rebinding).
 * Paho sends such an origin too, but only browsers call themselves Mozilla, and no page can hide that.
 */
export function isReboundPage(origin: string, userAgent: string, rules: OriginRules): boolean {
  const url = URL.parse(origin);
  if (url?.protocol !== "http:" || !rules.sameOrigin || !userAgent.startsWith("Mozilla/")) {
    return false;
  }
  return Number(url.port || 80) === rules.unguardedPort && url.hostname !== "localhost" &&
    isIP(url.hostname.replace(/^\[(.*)\]$/, "$1")) === 0 &&
    !rules.allowedOrigins.some((allowed) => serializedOrigin(allowed) === url.origin);
}

/**
 * A request without `Origin` is always allowed, since it does not come from a web page. The origin
 * `file://`, which some device libraries send, is also always allowed.
 * @param origin null if the header appears more than once
 */
export function originAllowed(
  origin: string | null | undefined,
  host: string,
  rules: OriginRules,
): boolean {
  if (origin === undefined || origin === "file://") return true;
  const { sameOrigin, allowedOrigins } = rules;
  if (!sameOrigin && allowedOrigins.length === 0) return true;
  const page = serializedOrigin(origin);
  if (page === undefined) return false;
  // Ignore the scheme: a proxy may have terminated TLS, and paho for Python sends https even
  // without TLS. An app's scheme, such as `capacitor:`, never stands for a page of this host.
  if (
    sameOrigin && new URL(page).origin === page &&
    page === serializedOrigin(`${new URL(page).protocol}//${host}`)
  ) return true;
  return allowedOrigins.some((allowed) => serializedOrigin(allowed) === page);
}

/** The limit of DNS (RFC 1035, section 2.3.4), as text. */
const LONGEST_HOST_NAME = 253;

/**
 * Returns true if a refused origin would pass with another `Host`. Paho sends the address that it
 * dials as its origin, so it looks like a foreign page once a proxy has replaced that header.
 */
export function passesWithOwnHost(origin: string, rules: OriginRules): boolean {
  const url = URL.parse(origin);
  return url !== null && url.hostname.length <= LONGEST_HOST_NAME &&
    originAllowed(origin, url.host, rules);
}

/**
 * Normalizes an origin as browsers do, in lower case and without a default port. Returns undefined
 * if the text is not an origin.
 */
export function serializedOrigin(text: string | null): string | undefined {
  if (text === null || !URL.canParse(text)) return undefined;
  const url = new URL(text);
  // The URL standard gives an app's scheme no origin, but web views send it in this form.
  const origin = url.origin === "null" ? `${url.protocol}//${url.host.toLowerCase()}` : url.origin;
  const bare = ["", "/"].includes(url.pathname) && url.search === "" && url.hash === "" &&
    url.username === "" &&
    url.password === "";
  return bare && url.host !== "" ? origin : undefined;
}
