/**
 * Implements a subset of RabbitMQ's management API. The broker's HTTP server for operators receives
 * the requests and calls these handlers.
 */
import { StorageFailure } from "../../storage/contract.ts";
import type { Amqp } from "../amqp.ts";
import { bind, type BindRequest, unbind } from "../declaring/bindings.ts";
import { channelQueue } from "../declaring/common.ts";
import { declareExchange, deleteExchange } from "../declaring/exchanges.ts";
import { declareQueue, deleteQueue, purgeQueue, sourceFor } from "../declaring/queues.ts";
import { Exchange } from "../exchanges/exchange.ts";
import { DEFAULT_EXCHANGE_ALIAS } from "../permissions.ts";
import { AmqpQueue } from "../queues/queue.ts";
import { type ObjectKind, refuse, Reply } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { ApiError, flagFrom, type Json, shortFrom, tableFrom } from "./json.ts";
import { getMessages, granted, OPERATOR, publishMessage, takesMessages } from "./messages.ts";
import { DEFAULT_EXCHANGE_SHOWN, propertiesKey, Views } from "./views.ts";

interface Call {
  readonly names: Record<string, string>;
  readonly body: Json;
  readonly query: URLSearchParams;
}

interface ApiResponse {
  readonly status?: number;
  readonly json?: object;
  readonly rows?: Iterable<Json>;
}

/** The request handlers, keyed by HTTP method and path. */
type Handlers = Record<string, (call: Call) => ApiResponse | Promise<ApiResponse>>;

const CREATED = { status: 201 };
const DONE = { status: 204 };
const GET_MESSAGES = "POST queues/{vhost}/{name}/get";

export function managementRoutes(amqp: Amqp, brokerId: string) {
  const { host } = amqp;
  const views = new Views(host, brokerId);
  const handlers = {
    ...brokerRoutes(host, views),
    ...queueRoutes(host, views),
    ...exchangeRoutes(amqp, views),
    ...listed("bindings", () => views.bindings()),
    ...bindingRoutes(host, views, "queue"),
    ...bindingRoutes(host, views, "exchange"),
  };
  return Object.entries(handlers).map(([route, handler]) => {
    const [method, path] = route.split(" ");
    const answer = async (call: Call) => {
      try {
        for (const [what, name] of Object.entries(call.names)) {
          if (what !== "key") shortFrom(name, what);
        }
        if ((call.names.vhost ?? host.name) !== host.name) found(undefined);
        const answered = await handler(call);
        if (method !== "GET") await host.everythingSettled();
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
      ...route === GET_MESSAGES && { acts: takesMessages, showsPayloads: true },
    };
  });
}

const ERRORS: Record<number, string> = {
  400: "bad_request",
  404: "Object Not Found",
  503: "unavailable",
};

function found<T>(object: T | undefined): T {
  if (object === undefined) throw new ApiError(404, "Not Found");
  return object;
}

/**
 * Creates the two GET routes that list one kind of object, such as queues. One route has the
 * virtual host in its path and the other does not.
 */
function listed(name: string, rows: () => Iterable<Json>): Handlers {
  const handler = () => ({ rows: rows() });
  return { [`GET ${name}`]: handler, [`GET ${name}/{vhost}`]: handler };
}

function brokerRoutes(host: VirtualHost, views: Views): Handlers {
  const health = () => {
    const { reason } = host.alarm;
    return reason === undefined
      ? { json: { status: "ok" } }
      : { status: 503, json: { status: "failed", reason } };
  };
  const connections = () => ({
    rows: [...host.connections].values().map((each) => views.connection(each)),
  });
  const connection = ({ names }: Call) =>
    found(host.connections.values().find(({ name }) => name === names.name));
  return {
    "GET overview": () => ({ json: views.overview() }),
    "GET nodes": () => ({ rows: [views.node()] }),
    "GET vhosts": () => ({ rows: [views.vhost()] }),
    "GET vhosts/{vhost}": () => ({ json: views.vhost() }),
    "GET aliveness-test/{vhost}": health,
    "GET healthchecks/node": health,
    "GET health/checks/alarms": health,
    "GET health/checks/local-alarms": health,
    "GET health/checks/virtual-hosts": health,
    "GET connections": connections,
    "GET vhosts/{vhost}/connections": connections,
    "GET connections/{name}": (call) => ({ json: views.connection(connection(call)) }),
    "DELETE connections/{name}": (call) => {
      connection(call).raise(refuse(Reply.ConnectionForced, "closed by an operator"), undefined);
      return DONE;
    },
  };
}

/** Reads the fields that the declarations of queues and exchanges have in common. */
function declared(body: Json) {
  return {
    passive: false,
    durable: flagFrom(body.durable ?? true, "durable"),
    autoDelete: flagFrom(body.auto_delete, "auto_delete"),
    arguments: tableFrom(body.arguments),
  };
}

function bindingsWith(views: Views, wanted: Json): ApiResponse {
  const fields = Object.entries(wanted);
  return {
    rows: views.bindings().filter((row) => fields.every(([name, value]) => row[name] === value)),
  };
}

function queueRoutes(host: VirtualHost, views: Views): Handlers {
  const source = ({ names }: Call) => found(host.source(names.name));
  return {
    ...listed("queues", () => host.sources().values().map((each) => views.queue(each))),
    "GET queues/{vhost}/{name}": (call) => ({ json: views.queue(source(call)) }),
    "GET queues/{vhost}/{name}/bindings": (call) =>
      bindingsWith(views, { destination_type: "queue", destination: source(call).name }),
    "PUT queues/{vhost}/{name}": async ({ names: { name: queue }, body }) => {
      const before = host.source(queue);
      granted(await declareQueue(host, { ...declared(body), queue, exclusive: false }, OPERATOR));
      return before ? DONE : CREATED;
    },
    "DELETE queues/{vhost}/{name}": async (call) => {
      const [ifEmpty, ifUnused] = ["if-empty", "if-unused"].map((name) =>
        flagFrom(call.query.get(name), name)
      );
      granted(await deleteQueue(host, { queue: source(call).name, ifEmpty, ifUnused }, OPERATOR));
      return DONE;
    },
    "DELETE queues/{vhost}/{name}/contents": async ({ names }) => {
      granted(await purgeQueue(host, names.name, OPERATOR));
      return DONE;
    },
    [GET_MESSAGES]: async ({ names: { name }, body }) => {
      const queue = granted(sourceFor(host, name, OPERATOR));
      if (queue instanceof AmqpQueue) return { json: await getMessages(host, queue, body) };
      throw new ApiError(400, channelQueue(name, "read here; see /v1/operations/queues").detail);
    },
  };
}

function exchangeRoutes(amqp: Amqp, views: Views): Handlers {
  const { host } = amqp;
  const exchange = ({ names: { name } }: Call) =>
    name === DEFAULT_EXCHANGE_ALIAS || name === ""
      ? DEFAULT_EXCHANGE_SHOWN
      : found(host.exchanges.get(name));
  const all = () => [DEFAULT_EXCHANGE_SHOWN, ...host.exchanges.values()].values();
  return {
    ...listed("exchanges", () => all().map((each) => views.exchange(each))),
    "GET exchanges/{vhost}/{name}": (call) => ({ json: views.exchange(exchange(call)) }),
    "GET exchanges/{vhost}/{name}/bindings/source": (call) =>
      bindingsWith(views, { source: exchange(call).name }),
    "GET exchanges/{vhost}/{name}/bindings/destination": (call) =>
      bindingsWith(views, { destination_type: "exchange", destination: exchange(call).name }),
    "PUT exchanges/{vhost}/{name}": async ({ names: { name }, body }) => {
      const before = host.exchanges.has(name);
      const kind = {
        type: shortFrom(body.type, "type"),
        internal: flagFrom(body.internal, "internal"),
      };
      granted(
        await declareExchange(host, { ...declared(body), ...kind, exchange: name }, OPERATOR),
      );
      return before ? DONE : CREATED;
    },
    "DELETE exchanges/{vhost}/{name}": async (call) => {
      const ifUnused = flagFrom(call.query.get("if-unused"), "if-unused");
      granted(await deleteExchange(host, { exchange: exchange(call).name, ifUnused }, OPERATOR));
      return DONE;
    },
    "POST exchanges/{vhost}/{name}/publish": async (call) => ({
      json: { routed: await publishMessage(amqp, exchange(call).name, call.body) },
    }),
  };
}

function bindingRoutes(host: VirtualHost, views: Views, kind: ObjectKind): Handlers {
  const path = `bindings/{vhost}/e/{source}/${kind[0]}/{destination}`;
  return {
    [`GET ${path}`]: ({ names }) => bindingsWith(views, { ...names, destination_type: kind }),
    [`POST ${path}`]: async ({ names: { source, destination }, body }) => {
      const routingKey = shortFrom(body.routing_key ?? "", "routing_key");
      const request: BindRequest = {
        source,
        kind,
        destination,
        routingKey,
        arguments: tableFrom(body.arguments),
      };
      granted(await bind(host, request, OPERATOR));
      return CREATED;
    },
    [`DELETE ${path}/{key}`]: async ({ names: { source, destination, key } }) => {
      const { routingKey, args } = found(
        [...found(host.exchanges.get(source)).bindings()].find((binding) =>
          binding.destination instanceof Exchange === (kind === "exchange") &&
          binding.destination.name === destination &&
          (propertiesKey(binding) === key || binding.args.size === 0 && binding.routingKey === key)
        ),
      );
      granted(
        await unbind(host, { source, kind, destination, routingKey, arguments: args }, OPERATOR),
      );
      return DONE;
    },
  };
}
