/**
 * Scopes, which limit the routes that an operator may use. They are the third field of a line in an
 * operations password file.
 */
import { quoted } from "../config/finding.ts";

export const ACTIONS = "/v1/actions";

export const ACTION_NAMES = [
  "disconnect",
  "forget-session",
  "forget-reader",
  "purge-jobs",
  "retry-dead-letters",
  "purge-dead-letters",
  "disconnect-amqp",
  "retry-amqp",
  "purge-amqp",
] as const;

export type ActionName = typeof ACTION_NAMES[number];

/** The routes that a scope can name. `/health` is not listed, because it needs no login. */
export const SCOPED_ROUTES: readonly string[] = [
  "/metrics",
  "/v1/operations/acl",
  "/v1/operations/amqp-messages",
  "/v1/operations/bridges",
  "/v1/operations/config",
  "/v1/operations/consumers",
  "/v1/operations/groups",
  "/v1/operations/ingest",
  "/v1/operations/overview",
  "/v1/operations/position-lost",
  "/v1/operations/queues",
  "/v1/operations/refused",
  "/v1/operations/sessions",
  "/v1/operations/topics",
  "/v1/operations/users",
  "/api",
  ACTIONS,
];

/** The routes that take the name of a queue or a table as one more path segment. */
const NAMING: readonly string[] = ["/v1/operations/ingest", "/v1/operations/queues"];

/**
 * Parses a comma-separated list of scopes. On an error, `fault` is the end of a sentence that the
 * caller completes.
 */
export function readScopes(text: string): readonly string[] | { readonly fault: string } {
  const scopes = text.split(",");
  for (const scope of scopes) {
    if (scope === "") {
      return {
        fault: "has an empty scope; write routes with commas between, or no field for every route",
      };
    }
    if (!isServed(scope)) {
      return {
        // A value that is not a path may be a misplaced password, so it is not shown.
        fault:
          `has ${scope.startsWith("/") ? `the scope ${quoted(scope)}, which` : "a scope that"} ` +
          `names no route; the routes are ${SCOPED_ROUTES.join(", ")}`,
      };
    }
  }
  return scopes;
}

function isServed(scope: string): boolean {
  if (SCOPED_ROUTES.some((route) => scopeCovers(scope, route))) return true;
  if (ACTION_NAMES.some((name) => scope === `${ACTIONS}/${name}`)) return true;
  return NAMING.some((route) =>
    scope.startsWith(`${route}/`) && /^[A-Za-z0-9_.-]+$/.test(scope.slice(route.length + 1))
  );
}

/** Whether `scope` is the request path, or a prefix of it that ends at a `/`. */
export function scopeCovers(scope: string, path: string): boolean {
  return path === scope || (scope !== "" && path.startsWith(scope) && path[scope.length] === "/");
}

/**
 * Whether the scopes allow a request path. An operator without scopes may use every route. An
 * action needs a scope under `/v1/actions`, so `/v1` alone allows only reading.
 */
export function scopesReach(scopes: readonly string[] | undefined, path: string): boolean {
  const acts = scopeCovers(ACTIONS, path);
  return scopes?.some((scope) =>
    scopeCovers(scope, path) && (!acts || scopeCovers(ACTIONS, scope))
  ) ?? true;
}
