/**
 * A scope is a URL path prefix that limits which HTTP routes an operator may use. Scopes are the
 * third field of a line in the operators' password file.
 */
import { quoted } from "../platform/text/visible.ts";

/** The scope that allows every route and every change. */
export const EVERYTHING = "everything";

/** The scope that allows every route and every change, except those in `EXPLICIT_SCOPES`. */
export const ALL = "all";

export const ACTIONS = "/v1/actions";

export const ACTION_NAMES = [
  "disconnect",
  "forget-session",
  "forget-reader",
  "seek-reader",
  "purge-jobs",
  "retry-dead-letters",
  "purge-dead-letters",
  "disconnect-amqp",
  "retry-amqp",
  "purge-amqp",
  "seek-bridge",
  "retry-parked",
  "skip-parked",
  "trace",
  "stop-trace",
  "publish",
  "delete-retained",
  "dismiss-device",
  "mute-alert",
  "drop-channel",
  "delete-now",
  "drop-bridge",
] as const;

export const MESSAGES = "/v1/operations/messages";

export const USERS = "/v1/users";

/**
 * The HTTP paths that an operator may use only if the password file lists exactly that path for the
 * operator. A parent path is not enough, so that a password file written for an older release
 * cannot grant them by accident.
 */
export const EXPLICIT_SCOPES: readonly string[] = [
  MESSAGES,
  `${ACTIONS}/publish`,
  `${ACTIONS}/delete-retained`,
  USERS,
];

/**
 * These delete stored history, so they need their own path, `all` or `everything`. An operator with
 * `/v1/actions` may not delete a topic's data either.
 */
export const DELETING_ACTIONS: readonly string[] = [
  `${ACTIONS}/drop-channel`,
  `${ACTIONS}/delete-now`,
];

export type ActionName = typeof ACTION_NAMES[number];

/**
 * The HTTP routes that can be listed as an operator's scopes in a password file. `/health` is not
 * included, because it needs no login.
 */
export const SCOPED_ROUTES: readonly string[] = [
  "/metrics",
  "/v1/operations/acl",
  "/v1/operations/amqp-messages",
  "/v1/operations/bridges",
  "/v1/operations/config",
  "/v1/operations/consumers",
  "/v1/operations/groups",
  "/v1/operations/ingest",
  "/v1/operations/memory",
  MESSAGES,
  "/v1/operations/overview",
  "/v1/operations/position-lost",
  "/v1/operations/queues",
  "/v1/operations/refused",
  "/v1/operations/sessions",
  "/v1/operations/topics",
  "/v1/operations/users",
  "/api",
  ACTIONS,
  USERS,
];

/**
 * The HTTP routes that accept a job queue name or a table name as their last path segment. An
 * operator can be limited to one such name, as in `/v1/operations/queues/jobs`.
 */
const NAMING: readonly string[] = ["/v1/operations/ingest", "/v1/operations/queues"];

export function readScopes(text: string): readonly string[] | { readonly fault: string } {
  const scopes = text.split(",");
  for (const scope of scopes) {
    if (scope === "") {
      return {
        fault: "has an empty scope; write routes with commas between, or no field for reading only",
      };
    }
    if (!isServed(scope)) {
      return {
        // A value that is not a path may be a misplaced password, so it is not shown.
        fault:
          `has ${scope.startsWith("/") ? `the scope ${quoted(scope)}, which` : "a scope that"} ` +
          `names no route; the routes are ${
            SCOPED_ROUTES.join(", ")
          }, or write ${ALL} or ${EVERYTHING}`,
      };
    }
  }
  return scopes;
}

function isServed(scope: string): boolean {
  if (scope === EVERYTHING || scope === ALL) return true;
  if (SCOPED_ROUTES.some((route) => scopeCovers(scope, route))) return true;
  if (ACTION_NAMES.some((name) => scope === `${ACTIONS}/${name}`)) return true;
  return NAMING.some((route) =>
    scope.startsWith(`${route}/`) && /^[A-Za-z0-9_.-]+$/.test(scope.slice(route.length + 1))
  );
}

/** Whether `scope` equals the request path `path`, or is a parent of it. */
export function scopeCovers(scope: string, path: string): boolean {
  return path === scope || (scope !== "" && path.startsWith(scope) && path[scope.length] === "/");
}

/**
 * Returns true if an operator may request the URL path `path`.
 *
 * Routes under `/v1/actions` change the broker, so they need a scope that itself begins with
 * `/v1/actions`. The scope `/v1` allows only reading.
 * @param scopes the path prefixes that the operator may use. Undefined allows reading every route
 *   except those in `EXPLICIT_SCOPES`.
 */
export function scopesAllow(scopes: readonly string[] | undefined, path: string): boolean {
  if (scopes?.includes(EVERYTHING)) return true;
  const explicit = EXPLICIT_SCOPES.find((scope) => scopeCovers(scope, path));
  if (explicit !== undefined) return scopes?.includes(explicit) ?? false;
  const acts = scopeCovers(ACTIONS, path);
  if (scopes === undefined) return !acts;
  if (scopes.includes(ALL)) return true;
  if (DELETING_ACTIONS.includes(path)) return scopes.includes(path);
  return scopes.some((scope) => scopeCovers(scope, path) && (!acts || scopeCovers(ACTIONS, scope)));
}

/** Returns true if the scopes allow saving, deleting data and the changes below `/api`. */
export function scopesAllowChanges(scopes: readonly string[] | undefined): boolean {
  return scopes?.some((scope) => scope === ALL || scope === EVERYTHING) ?? false;
}
