/** The JSON of RabbitMQ's management API. Values that this broker does not measure are omitted. */
import { createHash } from "node:crypto";
import { memory } from "../../platform/memory/account.ts";
import { VERSION } from "../../version.ts";
import { RABBITMQ_VERSION } from "../connection/tuning.ts";
import { type Binding, DEFAULT_EXCHANGE, Exchange, EXCHANGE_TYPES } from "../exchanges/exchange.ts";
import { type AppliedPolicies, effectiveDefinition } from "../definitions/policies.ts";
import type { VirtualHosts } from "../hosts/hosts.ts";
import { AmqpQueue } from "../queues/queue.ts";
import type { ConsumerSource } from "../queues/source.ts";
import type { OpenConnection, VirtualHost } from "../virtual_host.ts";
import { EMPTY_TABLE, encodeTable } from "../wire/table.ts";
import { type Json, tableJson } from "./json.ts";
import { userOf } from "../owner.ts";

export const DEFAULT_EXCHANGE_SHOWN = new Exchange(DEFAULT_EXCHANGE, {
  type: "direct",
  durable: true,
  autoDelete: false,
  internal: false,
  args: EMPTY_TABLE,
  declaredBy: null,
});

export interface NodeFacts {
  readonly brokerId: string;
  readonly maxConnections: number;
  /** The file descriptors that clients can have. */
  readonly descriptors: number;
  /** The open connections of clients of all protocols. */
  connections(): number;
}

export class Views {
  readonly #node: string;

  constructor(private readonly hosts: VirtualHosts, private readonly facts: NodeFacts) {
    this.#node = `saguin@${facts.brokerId}`;
  }

  overview(): Json {
    const { counters } = this.hosts.shared;
    const hosts = [...this.hosts.all()];
    const sources = hosts.flatMap((host) => host.sources());
    return {
      product_name: "saguin",
      product_version: VERSION,
      rabbitmq_version: RABBITMQ_VERSION,
      management_version: RABBITMQ_VERSION,
      rates_mode: "none",
      disable_stats: false,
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
        connections: hosts.reduce((sum, { connections }) => sum + connections.size, 0),
        channels: counters.channels,
        exchanges: hosts.reduce((sum, { exchanges }) => sum + exchanges.size + 1, 0),
        queues: sources.length,
        consumers: sources.reduce((sum, { consumerCount }) => sum + consumerCount, 0),
      },
    };
  }

  node(): Json {
    const disk_free_alarm = this.hosts.shared.alarm.reason !== undefined;
    const { maxConnections, descriptors } = this.facts;
    const status = memory.status();
    // Monitoring checks take 0 for a missing value, and the caller itself has a connection.
    const connections = Math.max(1, this.facts.connections());
    return {
      name: this.#node,
      type: "disc",
      running: true,
      mem_used: Deno.memoryUsage().rss,
      mem_limit: status?.limit,
      mem_alarm: status?.state === "refusing" || status?.state === "full",
      disk_free_alarm,
      partitions: [],
      sockets_used: connections,
      sockets_total: maxConnections,
      fd_used: connections,
      fd_total: descriptors,
      // There are no Erlang processes, but checks fail without these. Connections come closest.
      proc_used: connections,
      proc_total: maxConnections,
    };
  }

  vhost(host: VirtualHost): Json {
    const { description, tags, default_queue_type, restricted } = host.definitions.settings;
    const metadata = { description, tags, default_queue_type };
    return { name: host.name, ...metadata, metadata, restricted, ...totals(host.sources()) };
  }

  queue(host: VirtualHost, source: ConsumerSource): Json {
    const queue = source instanceof AmqpQueue ? source : undefined;
    return {
      name: source.name,
      vhost: host.name,
      node: this.#node,
      state: "running",
      type: queue?.policy.quorum ? "quorum" : "classic",
      durable: queue?.durable ?? true,
      auto_delete: queue?.autoDelete ?? false,
      exclusive: queue?.exclusive ?? false,
      arguments: tableJson(queue?.args ?? EMPTY_TABLE),
      ...policyFields(queue ? host.policiesOf(queue) : {}),
      consumers: source.consumerCount,
      ...totals([source]),
      message_bytes_ready: queue?.readyBytes,
      messages_dlx: queue?.dying.count,
      messages_missed: queue?.missed,
    };
  }

  exchange(host: VirtualHost, { name, type, durable, autoDelete, internal, args }: Exchange): Json {
    return {
      name,
      vhost: host.name,
      policy: name === DEFAULT_EXCHANGE
        ? undefined
        : host.definitions.policiesOf("exchanges", name).policy?.name,
      type,
      durable,
      auto_delete: autoDelete,
      internal,
      arguments: tableJson(args),
    };
  }

  *bindings(host: VirtualHost): Generator<Json> {
    for (const destination of host.sources()) {
      yield this.#binding(host, {
        exchange: DEFAULT_EXCHANGE_SHOWN,
        routingKey: destination.name,
        args: EMPTY_TABLE,
      }, destination);
    }
    for (const binding of [...host.bindings()]) yield this.binding(host, binding);
  }

  binding(host: VirtualHost, binding: Binding): Json {
    const reason = host.suspendedBindings.get(binding);
    return {
      ...this.#binding(host, binding, binding.destination),
      ...reason !== undefined &&
        { suspended: true, suspended_reason: reason, user: userOf(binding.boundBy) },
    };
  }

  #binding(
    host: VirtualHost,
    binding: Pick<Binding, "exchange" | "routingKey" | "args">,
    to: ConsumerSource | Exchange,
  ): Json {
    return {
      source: binding.exchange.name,
      vhost: host.name,
      destination: to.name,
      destination_type: to instanceof Exchange ? "exchange" : "queue",
      routing_key: binding.routingKey,
      arguments: tableJson(binding.args),
      properties_key: propertiesKey(binding),
    };
  }

  *channels(host: VirtualHost): Generator<Json> {
    for (const connection of [...host.connections]) {
      for (const { number, deliveries } of connection.channels.all()) {
        yield {
          ...channelDetails(connection, number),
          vhost: host.name,
          node: this.#node,
          state: connection.blocked ? "blocked" : "running",
          connection_details: { name: connection.name },
          consumer_count: deliveries.consumerList.length,
          messages_unacknowledged: deliveries.unackedCount,
        };
      }
    }
  }

  *consumers(host: VirtualHost): Generator<Json> {
    for (const connection of [...host.connections]) {
      for (const { number, deliveries } of connection.channels.all()) {
        for (const { tag, source, noAck, exclusive, limit, priority } of deliveries.consumerList) {
          yield {
            consumer_tag: tag,
            queue: { name: source.name, vhost: host.name },
            channel_details: channelDetails(connection, number),
            ack_required: !noAck,
            exclusive,
            prefetch_count: limit,
            arguments: priority === 0 ? {} : { "x-priority": priority },
          };
        }
      }
    }
  }

  connection(host: VirtualHost, connection: OpenConnection): Json {
    const { name, address, claimedUser, channels, agreed, clientProperties, blocked } = connection;
    const [, peer, port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
    return {
      name,
      vhost: host.name,
      node: this.#node,
      user: claimedUser,
      protocol: "AMQP 0-9-1",
      state: blocked ? "blocked" : "running",
      peer_host: peer,
      peer_port: port && Number(port),
      channels: channels.size,
      channel_max: agreed.channelMax,
      frame_max: agreed.frameMax,
      timeout: agreed.heartbeat,
      client_properties: tableJson(clientProperties),
    };
  }
}

/** In a URL, this key distinguishes bindings that have the same source and destination. */
export function propertiesKey({ routingKey, args }: Pick<Binding, "routingKey" | "args">): string {
  const key = encodeURIComponent(routingKey).replaceAll("~", "%7E");
  if (args.size === 0) return key || "~";
  return `${key}~${createHash("sha256").update(encodeTable(args)).digest("hex").slice(0, 16)}`;
}

function channelDetails({ name, claimedUser }: OpenConnection, number: number): Json {
  return { name: `${name} (${number})`, number, user: claimedUser, connection_name: name };
}

function policyFields({ policy, operatorPolicy }: Partial<AppliedPolicies>): Json {
  return {
    policy: policy?.name,
    operator_policy: operatorPolicy?.name,
    effective_policy_definition: tableJson(effectiveDefinition({ policy, operatorPolicy })),
  };
}

function totals(sources: readonly ConsumerSource[]): Json {
  const ready = sources.reduce((sum, { messageCount }) => sum + messageCount, 0);
  const out = sources.reduce((sum, { unackedCount }) => sum + unackedCount, 0);
  return { messages: ready + out, messages_ready: ready, messages_unacknowledged: out };
}
