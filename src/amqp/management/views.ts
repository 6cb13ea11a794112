/**
 * Builds the JSON that the RabbitMQ management API returns for queues, exchanges, bindings and
 * connections. Values that this broker does not measure are omitted.
 */
import { createHash } from "node:crypto";
import { VERSION } from "../../version.ts";
import { RABBITMQ_VERSION } from "../connection/tuning.ts";
import { type Binding, DEFAULT_EXCHANGE, Exchange, EXCHANGE_TYPES } from "../exchanges/exchange.ts";
import { AmqpQueue } from "../queues/queue.ts";
import type { ConsumerSource } from "../queues/source.ts";
import type { OpenConnection, VirtualHost } from "../virtual_host.ts";
import { EMPTY_TABLE, encodeTable } from "../wire/table.ts";
import { type Json, tableJson } from "./json.ts";

export const DEFAULT_EXCHANGE_SHOWN = new Exchange(DEFAULT_EXCHANGE, {
  type: "direct",
  durable: true,
  autoDelete: false,
  internal: false,
  args: EMPTY_TABLE,
  declaredBy: null,
});

export class Views {
  readonly #node: string;

  constructor(private readonly host: VirtualHost, brokerId: string) {
    this.#node = `saguin@${brokerId}`;
  }

  overview(): Json {
    const { counters, exchanges, connections } = this.host;
    const sources = this.host.sources();
    return {
      product_name: "saguin",
      product_version: VERSION,
      rabbitmq_version: RABBITMQ_VERSION,
      management_version: RABBITMQ_VERSION,
      rates_mode: "none",
      cluster_name: this.#node,
      node: this.#node,
      exchange_types: EXCHANGE_TYPES.map((name) => ({ name, enabled: true })),
      message_stats: {
        publish: counters.published,
        confirm: counters.confirmed,
        return_unroutable: counters.returned,
      },
      queue_totals: totals(sources),
      object_totals: {
        connections: connections.size,
        channels: counters.channels,
        exchanges: exchanges.size + 1,
        queues: sources.length,
        consumers: sources.reduce((sum, { consumerCount }) => sum + consumerCount, 0),
      },
    };
  }

  node(): Json {
    const disk_free_alarm = this.host.alarm.reason !== undefined;
    return {
      name: this.#node,
      type: "disc",
      running: true,
      mem_used: Deno.memoryUsage().rss,
      disk_free_alarm,
    };
  }

  vhost(): Json {
    return { name: this.host.name, ...totals(this.host.sources()) };
  }

  queue(source: ConsumerSource): Json {
    const queue = source instanceof AmqpQueue ? source : undefined;
    return {
      name: source.name,
      vhost: this.host.name,
      node: this.#node,
      state: "running",
      type: queue?.policy.quorum ? "quorum" : "classic",
      durable: queue?.durable ?? true,
      auto_delete: queue?.autoDelete ?? false,
      exclusive: queue?.exclusive ?? false,
      arguments: tableJson(queue?.args ?? EMPTY_TABLE),
      consumers: source.consumerCount,
      ...totals([source]),
      message_bytes_ready: queue?.readyBytes,
      messages_dlx: queue?.dying.count,
      messages_missed: queue?.missed,
    };
  }

  exchange({ name, type, durable, autoDelete, internal, args }: Exchange): Json {
    const vhost = this.host.name;
    return {
      name,
      vhost,
      type,
      durable,
      auto_delete: autoDelete,
      internal,
      arguments: tableJson(args),
    };
  }

  /** Yields all bindings, beginning with the implicit bindings of the default exchange. */
  *bindings(): Generator<Json> {
    for (const destination of this.host.sources()) {
      yield this.#binding({
        exchange: DEFAULT_EXCHANGE_SHOWN,
        routingKey: destination.name,
        args: EMPTY_TABLE,
      }, destination);
    }
    for (const binding of [...this.host.bindings()]) {
      const reason = this.host.suspendedBindings.get(binding);
      yield {
        ...this.#binding(binding, binding.destination),
        ...reason !== undefined &&
          { suspended: true, suspended_reason: reason, user: binding.boundBy },
      };
    }
  }

  #binding(
    binding: Pick<Binding, "exchange" | "routingKey" | "args">,
    to: ConsumerSource | Exchange,
  ): Json {
    return {
      source: binding.exchange.name,
      vhost: this.host.name,
      destination: to.name,
      destination_type: to instanceof Exchange ? "exchange" : "queue",
      routing_key: binding.routingKey,
      arguments: tableJson(binding.args),
      properties_key: propertiesKey(binding),
    };
  }

  connection(connection: OpenConnection): Json {
    const { name, address, claimedUser, channels, agreed, clientProperties, blocked } = connection;
    const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
    return {
      name,
      vhost: this.host.name,
      node: this.#node,
      user: claimedUser,
      protocol: "AMQP 0-9-1",
      state: blocked ? "blocked" : "running",
      peer_host: host,
      peer_port: port && Number(port),
      channels: channels.size,
      channel_max: agreed.channelMax,
      frame_max: agreed.frameMax,
      timeout: agreed.heartbeat,
      client_properties: tableJson(clientProperties),
    };
  }
}

/**
 * Returns the `properties_key` of a binding. In a management API URL, this key distinguishes
 * bindings that have the same source and destination.
 */
export function propertiesKey({ routingKey, args }: Pick<Binding, "routingKey" | "args">): string {
  const key = encodeURIComponent(routingKey).replaceAll("~", "%7E");
  if (args.size === 0) return key || "~";
  return `${key}~${createHash("sha256").update(encodeTable(args)).digest("hex").slice(0, 16)}`;
}

function totals(sources: readonly ConsumerSource[]): Json {
  const ready = sources.reduce((sum, { messageCount }) => sum + messageCount, 0);
  const out = sources.reduce((sum, { unackedCount }) => sum + unackedCount, 0);
  return { messages: ready + out, messages_ready: ready, messages_unacknowledged: out };
}
