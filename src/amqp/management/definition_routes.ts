import { definitionsFrom } from "../definitions/document.ts";
import {
  exportAll,
  exportHost,
  parameterRows,
  rowsOf,
  topicPermissionRows,
} from "../definitions/export.ts";
import { HOST_LIMITS, topicPermissionName } from "../definitions/host_definitions.ts";
import { importDefinitions } from "../definitions/import.ts";
import { idleKeys, TUNING_KEY } from "../definitions/policies.ts";
import type { VirtualHosts } from "../hosts/hosts.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { type Call, CREATED, DONE, found, type Handlers, listed } from "./call.ts";
import { ApiError, type Json, wordFrom } from "./json.ts";
import type { Views } from "./views.ts";

export function definitionRoutes(
  hosts: VirtualHosts,
  views: Views,
  loginsByFile: () => boolean,
): Handlers {
  const upload = async (body: Json, into?: VirtualHost) => {
    const options = { into, loginsByFile: loginsByFile() };
    const not_carried_over = await importDefinitions(hosts, definitionsFrom(body), options);
    return not_carried_over.length === 0 ? DONE : { json: { not_carried_over } };
  };
  return {
    "GET definitions": () => ({ json: exportAll(hosts) }),
    "GET definitions/{vhost}": ({ host }) => ({ json: exportHost(host) }),
    "POST definitions": ({ body }) => upload(body),
    "POST definitions/{vhost}": ({ body, host }) => upload(body, host),
    "GET parameters": () => ({ rows: hosts.all().flatMap(parameterRows) }),
    "GET global-parameters": () => ({ rows: [] }),
    ...hostRoutes(hosts, views),
    ...policyRoutes(hosts, "policies", "policies"),
    ...policyRoutes(hosts, "operator-policies", "operatorPolicies"),
    ...permissionRoutes(hosts),
    ...userRoutes(hosts, loginsByFile),
  };
}

function deleted(existed: boolean) {
  return found(existed ? DONE : undefined);
}

function hostRoutes(hosts: VirtualHosts, views: Views): Handlers {
  const setLimit = async ({ host, names }: Call, value: unknown) => {
    const name = wordFrom(names.name, "the limit", HOST_LIMITS);
    await hosts.put(host.name, ({ limits }) => ({ limits: { ...limits as Json, [name]: value } }));
    return DONE;
  };
  return {
    "GET vhosts": () => ({ rows: hosts.all().map((host) => views.vhost(host)) }),
    "GET vhosts/{vhost}": ({ host }) => ({ json: views.vhost(host) }),
    "PUT vhosts/{name}": async ({ names: { name }, body }) => {
      const before = hosts.get(name);
      await hosts.put(name, () => body);
      return before ? DONE : CREATED;
    },
    "DELETE vhosts/{vhost}": async ({ host }) => {
      await hosts.delete(host);
      return DONE;
    },
    ...listed(
      hosts,
      "vhost-limits",
      ({ name: vhost, definitions: { settings: { limits } } }) =>
        Object.keys(limits).length === 0 ? [] : [{ vhost, value: limits }],
    ),
    "PUT vhost-limits/{vhost}/{name}": (call) => setLimit(call, Number(call.body.value)),
    "DELETE vhost-limits/{vhost}/{name}": (call) => setLimit(call, undefined),
  };
}

function policyRoutes(
  hosts: VirtualHosts,
  path: string,
  table: "policies" | "operatorPolicies",
): Handlers {
  const rows = (host: VirtualHost) => rowsOf(host, host.definitions[table]);
  return {
    ...listed(hosts, path, rows),
    [`GET ${path}/{vhost}/{name}`]: ({ host, names }) => ({
      json: found(rows(host).find(({ name }) => name === names.name)),
    }),
    [`PUT ${path}/{vhost}/{name}`]: async ({ host, names: { name }, body }) => {
      const policies = host.definitions[table];
      const unknown = idleKeys(policies.parse(name, body).value).find((key) =>
        !TUNING_KEY.test(key)
      );
      if (unknown !== undefined) throw new ApiError(400, `saguin has no policy key '${unknown}'`);
      const before = policies.get(name);
      await hosts.define(host, policies, name, body);
      return before ? DONE : CREATED;
    },
    [`DELETE ${path}/{vhost}/{name}`]: async ({ host, names: { name } }) =>
      deleted(await hosts.undefine(host, host.definitions[table], name)),
  };
}

function permissionRows(host: VirtualHost): Json[] {
  return rowsOf(host, host.definitions.permissions, "user");
}

function permissionRoutes(hosts: VirtualHosts): Handlers {
  return {
    ...listed(hosts, "permissions", permissionRows, "vhosts/{vhost}/permissions"),
    "GET permissions/{vhost}/{user}": ({ host, names }) => ({
      json: found(permissionRows(host).find(({ user }) => user === names.user)),
    }),
    "PUT permissions/{vhost}/{user}": async ({ host, names: { user }, body }) => {
      const { permissions } = host.definitions;
      const before = permissions.get(user);
      await hosts.define(host, permissions, user, body);
      await hosts.put(host.name, () => ({ restricted: true }));
      return before ? DONE : CREATED;
    },
    "DELETE permissions/{vhost}/{user}": async ({ host, names: { user } }) =>
      deleted(await hosts.undefine(host, host.definitions.permissions, user)),
    ...listed(hosts, "topic-permissions", topicPermissionRows, "vhosts/{vhost}/topic-permissions"),
    "DELETE topic-permissions/{vhost}/{user}/{exchange}": async ({ host, names }) => {
      const name = topicPermissionName(names.user, names.exchange);
      return deleted(await hosts.undefine(host, host.definitions.topicPermissions, name));
    },
  };
}

/** The responses contain no password hashes. */
function userRoutes(hosts: VirtualHosts, loginsByFile: () => boolean): Handlers {
  const rows = () => hosts.users.all().map(({ name }) => ({ name, tags: [] }));
  return {
    "GET users": () => ({ rows: rows() }),
    "GET users/{name}": ({ names }) => ({
      json: found(rows().find(({ name }) => name === names.name)),
    }),
    "GET users/{name}/permissions": ({ names }) => ({
      rows: hosts.all().flatMap(permissionRows).filter(({ user }) => user === names.name),
    }),
    "PUT users/{name}": async ({ names: { name }, body }) => {
      if (loginsByFile()) {
        throw new ApiError(
          400,
          "a listener needs a login or an ACL file is in use; add the user with saguin --passwd",
        );
      }
      if (typeof (body.password_hash ?? body.password) !== "string") {
        throw new ApiError(400, "the user needs a password or a password_hash");
      }
      const before = hosts.users.get(name);
      await hosts.define(hosts.default, hosts.users, name, body);
      return before ? DONE : CREATED;
    },
    "DELETE users/{name}": async ({ names: { name } }) => {
      found(hosts.users.get(name));
      for (const host of [...hosts.all()]) {
        await hosts.undefine(host, host.definitions.permissions, name);
      }
      return deleted(await hosts.undefine(hosts.default, hosts.users, name));
    },
  };
}
