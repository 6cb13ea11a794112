/** Which pages may connect to a ws listener. */
export interface OriginRules {
  readonly sameOrigin: boolean;
  /** Further pages. With none, and without `sameOrigin`, every page may. */
  readonly allowedOrigins: readonly string[];
}

/**
 * Whether a request with this `Origin` may be upgraded. A request without one comes from no page, and
 * neither does `file://`, which libraries of devices send.
 *
 * @param origin the field's value; null when it stands there more than once
 * @param host the request's own `Host`
 */
export function originAllowed(
  origin: string | null | undefined,
  host: string,
  rules: OriginRules,
): boolean {
  if (origin === undefined || origin === "file://") return true;
  const { sameOrigin, allowedOrigins } = rules;
  if (!sameOrigin && allowedOrigins.length === 0) return true;
  const page = serialized(origin);
  if (page === undefined) return false;
  // The scheme says nothing: a proxy may have ended TLS, and paho for Python says https without any.
  if (sameOrigin && page === serialized(`${new URL(page).protocol}//${host}`)) return true;
  return allowedOrigins.some((allowed) => serialized(allowed) === page);
}

/** An origin as browsers send it: lower case, no default port; undefined for what is none. */
function serialized(text: string | null): string | undefined {
  if (text === null || !URL.canParse(text)) return undefined;
  const url = new URL(text);
  const { origin } = url;
  const bare = url.pathname === "/" && url.search === "" && url.hash === "" &&
    url.username === "" &&
    url.password === "";
  return bare && origin !== "null" ? origin : undefined;
}
