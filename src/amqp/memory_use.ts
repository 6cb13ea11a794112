/**
 * Reports the memory use of AMQP queues and connections to the broker's memory accounting. Refuses
 * AMQP requests when the broker is near its memory limit.
 */
import { memory, NO_MEMORY } from "../platform/memory/account.ts";
import { type MemoryHolder, SMALL_OWNER_BYTES } from "../platform/memory/holders.ts";
import { type AmqpRefusal, refuse, Reply } from "./reply.ts";
import type { Contents } from "./queues/contents.ts";
import type { QueueEntry } from "./queues/entry.ts";

/** The memory accounting category for the messages in AMQP queues. */
export const AMQP_MESSAGES = "amqp_messages";
/** The memory accounting category for AMQP queues, exchanges and bindings. */
export const AMQP_OBJECTS = "amqp_objects";
/**
 * The memory accounting category for AMQP connections, including their channels, consumers and
 * unsent output.
 */
export const AMQP_CONNECTIONS = "amqp_connections";
/** The memory accounting category for partly received AMQP messages and open transactions. */
export const AMQP_UNFINISHED = "amqp_unfinished";

/** Estimates of the memory that one object needs, in bytes. */
export const AMQP_BYTES = {
  connection: 16_000,
  channel: 3_000,
  consumer: 500,
  /** The estimated bytes of memory for one queue, exchange or binding. */
  object: 1_500,
  /** The estimated bytes of memory for one message in a queue, without its content. */
  entry: 160,
} as const;

/** The error that an AMQP client gets when the broker has too little memory for a request. */
export const NO_AMQP_MEMORY: AmqpRefusal = refuse(Reply.ResourceError, NO_MEMORY);

/** The fields of a connection that are needed to estimate its memory use. */
export interface MeasuredConnection {
  readonly name: string;
  readonly channels: { readonly size: number };
  readonly consumers: { readonly count: number };
  readonly partial: { readonly bytes: number };
  readonly outbound: { readonly buffered: number };
  readonly memoryPace: { readonly reserving: boolean };
  raise(refusal: AmqpRefusal, method: undefined): void;
}

/** The fields of a queue that are needed to estimate its memory use. */
interface MeasuredQueue {
  readonly uniqueName: string;
  readonly memoryBytes: number;
  readonly consumerCount: number;
  readonly contents: Contents;
  readonly ready: Iterable<QueueEntry>;
}

/** The fields of the virtual hosts that are needed to estimate their memory use. */
interface MeasuredHosts {
  readonly objectCount: number;
  readonly definitionBytes: number;
  readonly carriedBytes: number;
  connections(): Iterable<MeasuredConnection>;
  queues(): IteratorObject<MeasuredQueue>;
}

/**
 * Registers the queues and connections of all virtual hosts with the broker's memory accounting, so
 * that the broker can tell which of them use the most memory.
 */
export function countAmqp(hosts: MeasuredHosts): void {
  const ofConnections = (name: string, bytes: (each: MeasuredConnection) => number) =>
    ({
      name,
      measure(report) {
        for (const each of hosts.connections()) report(bytes(each), "client", each.name);
      },
    }) satisfies MemoryHolder;
  memory.add({
    name: AMQP_MESSAGES,
    measure: (report) =>
      hosts.queues().forEach((each) => report(each.memoryBytes, "queue", each.uniqueName)),
  });
  memory.add({
    name: "amqp_cache",
    measure: (report) =>
      hosts.queues().forEach((each) =>
        report(each.contents.ownBytes(true), "queue", each.uniqueName)
      ),
    drop() {
      for (const { contents, ready, consumerCount } of hosts.queues()) {
        // Consumers would only read the same messages from storage again.
        if (consumerCount === 0) contents.dropCached(ready);
      }
    },
  });
  memory.add({
    name: AMQP_OBJECTS,
    measure: (report) =>
      report(
        hosts.objectCount * AMQP_BYTES.object + hosts.definitionBytes + hosts.carriedBytes,
        "broker",
        AMQP_OBJECTS,
      ),
  });
  memory.add({
    ...ofConnections(AMQP_UNFINISHED, ({ partial }) => partial.bytes),
    giveUp() {
      for (const each of [...hosts.connections()]) {
        if (each.partial.bytes < SMALL_OWNER_BYTES || each.memoryPace.reserving) continue;
        if (memory.admits(AMQP_UNFINISHED, 0, "client", each.name)) continue;
        each.raise(NO_AMQP_MEMORY, undefined);
      }
    },
  });
  memory.add(ofConnections(
    AMQP_CONNECTIONS,
    ({ channels, consumers, outbound }) =>
      AMQP_BYTES.connection + channels.size * AMQP_BYTES.channel +
      consumers.count * AMQP_BYTES.consumer + outbound.buffered,
  ));
}

/** Returns whether there is memory for one more connection, channel or consumer of a client. */
export function admitsAmqpReceiver(what: "connection" | "channel" | "consumer", name: string) {
  return memory.admitsReceiver(AMQP_CONNECTIONS, AMQP_BYTES[what], "client", name);
}
