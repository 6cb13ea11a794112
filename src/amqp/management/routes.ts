/** A subset of RabbitMQ's management API. The operators' HTTP server calls these handlers. */
import { StorageFailure } from "../../storage/contract.ts";
import { allFlushed } from "../../storage/contract/flushes.ts";
import type { Amqp } from "../amqp.ts";
import { bind, unbind } from "../declaring/bindings.ts";
import { channelQueue } from "../declaring/common.ts";
import { declareExchange, deleteExchange } from "../declaring/exchanges.ts";
import { declareQueue, deleteQueue, purgeQueue, sourceFor } from "../declaring/queues.ts";
import { Exchange } from "../exchanges/exchange.ts";
import type { VirtualHosts } from "../hosts/hosts.ts";
import { DEFAULT_EXCHANGE_ALIAS } from "../permissions.ts";
import { AmqpQueue } from "../queues/queue.ts";
import { type ObjectKind, refuse, Reply } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { canonicalTable } from "../wire/table.ts";
import { type Call, CREATED, DONE, found, type Handlers, listed } from "./call.ts";
import { definitionRoutes } from "./definition_routes.ts";
import { ApiError, flagFrom, type Json, shortFrom } from "./json.ts";
import { getMessages, granted, OPERATOR, publishMessage, takesMessages } from "./messages.ts";
import { bindingKeys, exchangeRequest, queueRequest } from "./requests.ts";
import { DEFAULT_EXCHANGE_SHOWN, type NodeFacts, propertiesKey, Views } from "./views.ts";

const GET_MESSAGES = "POST queues/{vhost}/{name}/get";

export function managementRoutes(amqp: Amqp, node: NodeFacts, loginsByFile: () => boolean) {
  const { hosts } = amqp;
  const views = new Views(hosts, node);
  const handlers = {
    ...brokerRoutes(hosts, views),
    ...clientRoutes(hosts, views),
    ...definitionRoutes(hosts, views, loginsByFile),
    ...queueRoutes(hosts, views),
    ...exchangeRoutes(amqp, views),
    ...listed(hosts, "bindings", (host) => views.bindings(host)),
    ...bindingRoutes(views, "queue"),
    ...bindingRoutes(views, "exchange"),
  };
  return Object.entries(handlers).map(([route, handler]) => {
    const [method, path] = route.split(" ");
    const answer = async (call: Omit<Call, "host">) => {
      try {
        for (const [what, name] of Object.entries(call.names)) {
          if (what !== "key") shortFrom(name, what);
        }
        const host = found(hosts.get(call.names.vhost ?? hosts.default.name));
        const answered = await handler({ ...call, host });
        if (method !== "GET") {
          await host.everythingSettled();
          await allFlushed([host.flushed(), host.store.flushed("settlements")]);
        }
        return { status: 200, ...answered };
      } catch (error) {
        if (!(error instanceof ApiError || error instanceof StorageFailure)) throw error;
        const status = error instanceof ApiError ? error.status : 503;
        return { status, json: { error: ERRORS[status], reason: error.message } };
      }
    };
    return {
      method,
      path,
      answer,
      ...route === GET_MESSAGES && {
        acts: takesMessages,
        showsPayloads: true,
        secret: ({ vhost }: Call["names"]) =>
          hosts.get(vhost)?.definitions.settings.restricted ? "messages" : undefined,
      },
      ...route === "GET definitions" &&
        { secret: () => hosts.users.size > 0 ? "password hashes" : undefined },
    };
  });
}

const ERRORS: Record<number, string> = {
  400: "bad_request",
  404: "Object Not Found",
  503: "unavailable",
};

/** NServiceBus takes `stream_queue` as the sign of a recent RabbitMQ, and declares no stream. */
const FEATURE_FLAGS = [
  { name: "quorum_queue", desc: "Queues of the type quorum" },
  { name: "stream_queue", desc: "Listed for clients that check it; streams are not supported" },
].map((flag) => ({ ...flag, state: "enabled", stability: "required", provided_by: "saguin" }));

function brokerRoutes(hosts: VirtualHosts, views: Views): Handlers {
  const health = () => {
    const { reason } = hosts.shared.alarm;
    return reason === undefined
      ? { json: { status: "ok" } }
      : { status: 503, json: { status: "failed", reason } };
  };
  return {
    "GET overview": () => ({ json: views.overview() }),
    "GET nodes": () => ({ rows: [views.node()] }),
    "GET nodes/{name}": ({ names: { name } }) => {
      // Monitoring checks make up the name from `rabbit@` and the host that they ask.
      const node = views.node();
      return { json: found(name === node.name || name.startsWith("rabbit@") ? node : undefined) };
    },
    "GET feature-flags": () => ({ rows: FEATURE_FLAGS }),
    "GET aliveness-test/{vhost}": health,
    "GET healthchecks/node": health,
    "GET health/checks/alarms": health,
    "GET health/checks/local-alarms": health,
    "GET health/checks/virtual-hosts": health,
  };
}

function clientRoutes(hosts: VirtualHosts, views: Views): Handlers {
  const connections = (host: VirtualHost) =>
    [...host.connections].values().map((each) => views.connection(host, each));
  const channels = (host: VirtualHost) => views.channels(host);
  const named = (rows: (host: VirtualHost) => Iterable<Json>) => ({ names }: Call) => ({
    json: found(hosts.all().flatMap(rows).find(({ name }) => name === names.name)),
  });
  return {
    ...listed(hosts, "connections", connections, "vhosts/{vhost}/connections"),
    ...listed(hosts, "channels", channels, "vhosts/{vhost}/channels"),
    ...listed(hosts, "consumers", (host) => views.consumers(host)),
    "GET channels/{name}": named(channels),
    "GET connections/{name}": named(connections),
    "DELETE connections/{name}": ({ names }) => {
      found(hosts.connections().find(({ name }) => name === names.name))
        .raise(refuse(Reply.ConnectionForced, "closed by an operator"), undefined);
      return DONE;
    },
  };
}

function bindingsWith(views: Views, host: VirtualHost, wanted: Json) {
  const fields = Object.entries(wanted);
  return {
    rows: views.bindings(host).filter((row) =>
      fields.every(([name, value]) => row[name] === value)
    ),
  };
}

function queueRoutes(hosts: VirtualHosts, views: Views): Handlers {
  const source = ({ host, names }: Call) => found(host.source(names.name));
  return {
    ...listed(
      hosts,
      "queues",
      (host) => host.sources().values().map((each) => views.queue(host, each)),
    ),
    "GET queues/{vhost}/{name}": (call) => ({ json: views.queue(call.host, source(call)) }),
    "GET queues/{vhost}/{name}/bindings": (call) =>
      bindingsWith(views, call.host, { destination_type: "queue", destination: source(call).name }),
    "PUT queues/{vhost}/{name}": async ({ host, names: { name }, body }) => {
      const before = host.source(name);
      granted(await declareQueue(host, queueRequest(name, body), OPERATOR));
      return before ? DONE : CREATED;
    },
    "DELETE queues/{vhost}/{name}": async (call) => {
      const [ifEmpty, ifUnused] = ["if-empty", "if-unused"].map((name) =>
        flagFrom(call.query.get(name), name)
      );
      granted(
        await deleteQueue(call.host, { queue: source(call).name, ifEmpty, ifUnused }, OPERATOR),
      );
      return DONE;
    },
    "DELETE queues/{vhost}/{name}/contents": async ({ host, names }) => {
      granted(await purgeQueue(host, names.name, OPERATOR));
      return DONE;
    },
    [GET_MESSAGES]: async ({ host, names: { name }, body }) => {
      const queue = granted(sourceFor(host, name, OPERATOR));
      if (queue instanceof AmqpQueue) return { json: await getMessages(host, queue, body) };
      throw new ApiError(400, channelQueue(name, "read here; see /v1/operations/queues").detail);
    },
  };
}

function exchangeRoutes(amqp: Amqp, views: Views): Handlers {
  const exchange = ({ host, names: { name } }: Call) =>
    name === DEFAULT_EXCHANGE_ALIAS || name === ""
      ? DEFAULT_EXCHANGE_SHOWN
      : found(host.exchanges.get(name));
  const all = (host: VirtualHost) =>
    [DEFAULT_EXCHANGE_SHOWN, ...host.exchanges.values()].values().map((each) =>
      views.exchange(host, each)
    );
  return {
    ...listed(amqp.hosts, "exchanges", all),
    "GET exchanges/{vhost}/{name}": (call) => ({ json: views.exchange(call.host, exchange(call)) }),
    "GET exchanges/{vhost}/{name}/bindings/source": (call) =>
      bindingsWith(views, call.host, { source: exchange(call).name }),
    "GET exchanges/{vhost}/{name}/bindings/destination": (call) =>
      bindingsWith(views, call.host, {
        destination_type: "exchange",
        destination: exchange(call).name,
      }),
    "PUT exchanges/{vhost}/{name}": async ({ host, names: { name }, body }) => {
      const before = host.exchanges.has(name);
      granted(await declareExchange(host, exchangeRequest(name, body), OPERATOR));
      return before ? DONE : CREATED;
    },
    "DELETE exchanges/{vhost}/{name}": async (call) => {
      const ifUnused = flagFrom(call.query.get("if-unused"), "if-unused");
      granted(
        await deleteExchange(call.host, { exchange: exchange(call).name, ifUnused }, OPERATOR),
      );
      return DONE;
    },
    "POST exchanges/{vhost}/{name}/publish": async (call) => {
      const to = { publishing: amqp.publishingOf(call.host), maxMessageSize: amqp.maxMessageSize };
      return { json: { routed: await publishMessage(to, exchange(call).name, call.body) } };
    },
  };
}

function bindingRoutes(views: Views, kind: ObjectKind): Handlers {
  const path = `bindings/{vhost}/e/{source}/${kind[0]}/{destination}`;
  const binding = ({ host, names: { source, destination, key } }: Call) => {
    const between = [...found(host.exchanges.get(source)).bindings()].filter((each) =>
      each.destination instanceof Exchange === (kind === "exchange") &&
      each.destination.name === destination
    );
    return found(
      between.find((each) => propertiesKey(each) === key) ??
        between.find(({ args, routingKey }) => args.size === 0 && routingKey === key),
    );
  };
  return {
    [`GET ${path}`]: ({ host, names }) =>
      bindingsWith(views, host, { ...names, destination_type: kind }),
    [`POST ${path}`]: async ({ host, names: { source, destination }, body }) => {
      const keys = bindingKeys(body);
      granted(await bind(host, { source, kind, destination, ...keys }, OPERATOR));
      const key = propertiesKey({ ...keys, args: canonicalTable(keys.arguments) });
      // As in RabbitMQ, the address is relative to the request, and the key is encoded once more.
      return { ...CREATED, location: [destination, key].map(encodeURIComponent).join("/") };
    },
    [`GET ${path}/{key}`]: (call) => ({ json: views.binding(call.host, binding(call)) }),
    [`DELETE ${path}/{key}`]: async (call) => {
      const { routingKey, args } = binding(call);
      const { source, destination } = call.names;
      granted(
        await unbind(
          call.host,
          { source, kind, destination, routingKey, arguments: args },
          OPERATOR,
        ),
      );
      return DONE;
    },
  };
}
