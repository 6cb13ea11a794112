/**
 * Presents AMQP queues, bindings, connections and counters in the form that the web dashboard and
 * its HTTP routes read.
 */
import type { Amqp } from "../../amqp/amqp.ts";
import { AMQP_COUNTERS } from "../../amqp/counters.ts";
import { type Binding, Exchange } from "../../amqp/exchanges/exchange.ts";
import { splitName } from "../../amqp/hosts/names.ts";
import { propertiesJson } from "../../amqp/management/json.ts";
import {
  batchesOf,
  deathOf,
  entriesOf,
  type FoundMessage,
  purge,
  sendBack,
} from "../../amqp/management/queue_actions.ts";
import { propertiesKey } from "../../amqp/management/views.ts";
import { bodyOf } from "../../amqp/message.ts";
import { refuse, Reply } from "../../amqp/reply.ts";
import { textOf } from "../../amqp/wire/table.ts";
import type { AmqpView, SuspendedBindingRow, WaitingMessage } from "../../operations/views.ts";

export function amqpView({ hosts }: Amqp): AmqpView {
  return {
    counters: hosts.shared.counters,
    counterTable: AMQP_COUNTERS,
    queues: () =>
      hosts.queues().map((queue) => ({
        queue: queue.uniqueName,
        stored: queue.stored,
        ready: queue.messageCount,
        unacked: queue.unackedCount,
        consumers: queue.consumerCount,
        dropped: queue.dropped,
        missed: queue.missed,
      })),
    suspendedBindings: () =>
      [...hosts.all()].flatMap(({ prefix, suspendedBindings }) =>
        [...suspendedBindings.keys()].map((binding) => suspendedRow(prefix, binding))
      ),
    splitName,
    delays(name) {
      const { deadLetterExchange, messageTtlMs } = hosts.findQueue(name)!.queue.policy;
      return deadLetterExchange !== undefined && messageTtlMs !== Infinity;
    },
    connections: () =>
      hosts.connections().map((
        { name, claimedUser, channels, blocked, clientProperties },
      ) => ({
        connection: name,
        client:
          textOf(clientProperties.get("connection_name") ?? clientProperties.get("product")) ?? "",
        user: claimedUser,
        channels: channels.size,
        blocked,
      })),
    disconnect(name) {
      const connection = hosts.connections().find((each) => each.name === name);
      connection?.raise(refuse(Reply.ConnectionForced, "closed by an operator"), undefined);
      return connection !== undefined;
    },
    messages(name) {
      const found = hosts.findQueue(name);
      if (found === undefined) return undefined;
      const { host, queue } = found;
      return {
        total: queue.messageCount,
        async *batches(only, most) {
          for await (const batch of batchesOf(host, queue, entriesOf(queue, only, most))) {
            yield batch.map(waiting);
          }
        },
        retry: (only, done) => sendBack(host, queue, only, done),
        purge: async (only, done) => void done(await purge(host, queue, only)),
      };
    },
  };
}

function suspendedRow(prefix: string, binding: Binding): SuspendedBindingRow {
  const { exchange, destination, routingKey } = binding;
  const type = destination instanceof Exchange ? "exchange" : "queue";
  return {
    id: JSON.stringify([prefix + exchange.name, type, destination.name, propertiesKey(binding)]),
    exchange: prefix + exchange.name,
    destination: prefix + destination.name,
    destination_type: type,
    routing_key: routingKey,
  };
}

function waiting({ entry, message }: FoundMessage): WaitingMessage {
  const death = deathOf(message);
  return {
    id: entry.seq,
    topic: death?.routingKey ?? message.routingKey,
    state: death?.reason ?? "waiting",
    by: death?.queue ?? "",
    attempts: death?.count ?? entry.deliveryCount ?? 0,
    atMs: death?.seconds && death.seconds * 1_000,
    payload: bodyOf(message),
    properties: () => ({ exchange: message.exchange, ...propertiesJson(message) }),
  };
}
