/**
 * The routes below `/v1/users`, which list and change the run-time users. A name is in the query or
 * the body and never in the path, because clients and proxies rewrite paths with `..` or `%2F`.
 */
import { scopesAllow, USERS } from "../../../auth/scopes.ts";
import { LockedOutOnly, type UserChange, UserRefused } from "../../../auth/users/directory.ts";
import type { UserSource } from "../../../auth/users/source.ts";
import { LONGEST_PASSWORD_BYTES, MOST_ROLES } from "../../../passwords/user_fault.ts";
import type { StoredUser } from "../../../auth/users/user.ts";
import {
  failureResponse,
  HttpError,
  type HttpRequest,
  type HttpResponse,
  jsonResponse,
} from "../../../listeners/http/message.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import type { Caller } from "../../access.ts";
import type { Actions } from "../../actions.ts";
import { jsonBodyOf } from "../actions.ts";
import { Listing, type Shape, visitAll } from "../listing.ts";
import type { HttpRoute } from "../../router.ts";

type UserBody = Readonly<Record<string, unknown>>;

const STATUS_OF_REFUSAL = { invalid: 400, missing: 404, taken: 409, full: 507 } as const;

const FIELDS = ["password", "roles", "disabled", "client_id"];

const SHAPE: Shape = {
  texts: ["name", "state", "roles", "client_id"],
  figures: [],
  order: ["name"],
};

/** The list is limited, because an ACL file may have a role for each device. */
const MOST_LISTED_ROLES = 500;

export function userRoutes(users: UserSource, gate: Actions, clock: Clock): [string, HttpRoute][] {
  const { directory } = users;
  const shown = (status: number, user: StoredUser) => jsonResponse(status, rowOf(users, user));
  const changing = (
    verb: string,
    fields: readonly string[],
    work: (name: string, change: UserChange) => Promise<HttpResponse>,
  ): [string, HttpRoute] => [`${USERS}/${verb}`, {
    methods: ["POST"],
    answer({ request, caller }) {
      demandScope(caller);
      return gate.run(request, caller.name, async (logged) => {
        try {
          const body = await bodyOf(request, fields);
          const name = textIn(body, "name");
          logged.name = name.slice(0, 1_024);
          const change = await changeIn(body, users);
          const response = await work(name, change);
          Object.assign(logged, loggedFields(change));
          return response;
        } catch (error) {
          if (error instanceof LockedOutOnly) {
            logged.disabled = "true";
            return jsonResponse(503, { reason: error.message, locked_out: true });
          }
          return error instanceof UserRefused
            ? jsonResponse(STATUS_OF_REFUSAL[error.kind], { reason: error.message })
            : failureResponse(error);
        }
      });
    },
  }];
  const change = async (name: string, fields: UserChange) =>
    shown(200, await directory.change(name, fields));
  return [
    reading(USERS, (query) => listUsers(users, query, clock)),
    reading(`${USERS}/user`, (query) => {
      const name = query.get("name");
      if (name === null) throw new HttpError(400, "write ?name=<user name>");
      const user = directory.get(name);
      if (user === undefined) throw new HttpError(404, "there is no such user");
      return shown(200, user);
    }),
    changing("add", FIELDS, async (name, fields) => {
      if (!("hash" in fields)) throw new HttpError(400, "the body needs password as a text");
      return shown(201, await directory.add({ name, disabled: false, roles: null, ...fields }));
    }),
    changing("change", FIELDS, (name, fields) => {
      if (Object.keys(fields).length > 0) return change(name, fields);
      throw new HttpError(400, `the body needs one of ${FIELDS.join(", ")}`);
    }),
    changing("disable", [], (name) => change(name, { disabled: true })),
    changing("enable", [], (name) => change(name, { disabled: false })),
    changing("remove", [], async (name) => {
      await directory.remove(name);
      return jsonResponse(200, { name, removed: true });
    }),
  ];
}

function reading(
  path: string,
  answer: (query: URLSearchParams) => HttpResponse | Promise<HttpResponse>,
): [string, HttpRoute] {
  return [path, {
    methods: ["GET"],
    answer({ request: { query }, caller }) {
      demandScope(caller);
      return answer(query);
    },
  }];
}

/**
 * Refuses the callers whom the router admits without a look at their scopes: everybody on a
 * listener without a password file, and the holder of the start link.
 */
function demandScope(caller: Caller | undefined): asserts caller is Caller {
  if (caller !== undefined && scopesAllow(caller.scopes, USERS)) return;
  throw new HttpError(
    403,
    `this route needs the scope ${USERS}, written in broker.operations.password_file; ` +
      "without such a file, send the token of the start link as Authorization: Bearer",
  );
}

function stateOf(users: UserSource, { name, disabled }: StoredUser): string {
  return disabled ? "disabled" : users.isShadowed(name) ? "shadowed" : "enabled";
}

function rowOf(users: UserSource, user: StoredUser) {
  return {
    name: user.name,
    state: stateOf(users, user),
    disabled: user.disabled,
    has_password: user.hash !== undefined,
    roles: user.roles,
    unknown_roles: users.directory.unknownRoles(user.roles),
    client_id: user.clientId ?? null,
  };
}

async function listUsers(
  users: UserSource,
  query: URLSearchParams,
  clock: Clock,
): Promise<HttpResponse> {
  const listing = new Listing<{ readonly user: StoredUser }>(query, SHAPE, clock);
  await visitAll(users.directory.values(), clock, (user) => {
    const row = {
      user,
      name: user.name,
      state: stateOf(users, user),
      roles: user.roles?.join(" "),
      client_id: user.clientId,
    };
    listing.total++;
    if (listing.matches(row)) listing.keep(row);
  });
  const roles = users.roles();
  return listing.answer({
    acl_roles: roles?.keys().take(MOST_LISTED_ROLES).toArray() ?? null,
    max_users: users.maxUsers,
  }, ({ user }) => rowOf(users, user));
}

async function bodyOf(request: HttpRequest, fields: readonly string[]): Promise<UserBody> {
  const body = await jsonBodyOf(request, "a change of a user");
  const keys = ["name", ...fields];
  if (body !== undefined && Object.keys(body).every((key) => keys.includes(key))) return body;
  throw new HttpError(400, `the body is a JSON object with no other keys than ${keys.join(", ")}`);
}

function textIn(body: UserBody, key: string): string {
  const value = body[key];
  if (typeof value === "string" && value.isWellFormed()) return value;
  throw new HttpError(400, `the body needs ${key} as a text`);
}

async function changeIn(body: UserBody, users: UserSource): Promise<UserChange> {
  const { password, roles, disabled, client_id: clientId } = body;
  if (disabled !== undefined && typeof disabled !== "boolean") {
    throw new HttpError(400, "disabled is true or false");
  }
  return {
    ...disabled !== undefined && { disabled },
    ...roles !== undefined && { roles: rolesIn(roles) },
    ...clientId !== undefined &&
      { clientId: clientId === null ? undefined : textIn(body, "client_id") },
    ...password !== undefined && { hash: await hashIn(body, users) },
  };
}

function rolesIn(roles: unknown): string[] | null {
  if (roles === null) return null;
  if (
    Array.isArray(roles) && roles.length <= MOST_ROLES &&
    roles.every((role) => typeof role === "string")
  ) return [...new Set(roles)];
  throw new HttpError(400, `roles is a list of at most ${MOST_ROLES} role names, or null`);
}

async function hashIn(body: UserBody, users: UserSource): Promise<string> {
  const password = new TextEncoder().encode(textIn(body, "password"));
  if (password.length === 0 || password.length > LONGEST_PASSWORD_BYTES) {
    throw new HttpError(400, `a password has 1 to ${LONGEST_PASSWORD_BYTES} bytes`);
  }
  const hash = await users.hash(password);
  if (hash !== undefined) return hash;
  throw new HttpError(503, "too many passwords wait to be checked; try again");
}

/** The log never has the password or its hash. */
function loggedFields(change: UserChange): Record<string, string> {
  return {
    ..."hash" in change && { new_password: "true" },
    ...change.roles !== undefined && { roles: change.roles?.join(",") ?? "(by the ACL file)" },
    ...change.disabled !== undefined && { disabled: String(change.disabled) },
    ..."clientId" in change && { client_id: change.clientId ?? "" },
  };
}
