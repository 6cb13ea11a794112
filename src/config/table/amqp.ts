/** The configuration keys of AMQP 0-9-1. */
import { amqpListenerKeys } from "./listeners.ts";
import type { Key } from "./key.ts";
import {
  block,
  count,
  file,
  flag,
  listeners,
  optionalBlock,
  provider,
  seconds,
  size,
  text,
  word,
} from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

export const AMQP_KEYS = [
  {
    path: "broker.amqp",
    kind: optionalBlock,
    doc: "Enables [AMQP 0-9-1](amqp.md).",
  },
  { path: "broker.amqp.listen", kind: block, doc: "The [listeners](#listeners)." },
  {
    path: "broker.amqp.listen.tcp",
    kind: listeners,
    doc: "AMQP.",
  },
  ...amqpListenerKeys("broker.amqp.listen.tcp"),
  {
    path: "broker.amqp.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Where durable queues are kept: sqlite or postgresql.",
  },
  {
    path: "broker.amqp.vhost",
    kind: text,
    default: "/",
    doc: "The default virtual host, which has the MQTT topics and `queue` channels.",
  },
  {
    path: "broker.amqp.definitions_file",
    kind: file,
    doc: "A `definitions.json` of RabbitMQ or saguin, imported at every start.",
  },
  {
    path: "broker.amqp.channel_max",
    kind: count(1, 65_535),
    default: "2047",
    doc: "The most AMQP channels of one connection.",
  },
  {
    path: "broker.amqp.frame_max",
    kind: size("4KiB", "16MiB"),
    default: "128KiB",
    doc: "The largest frame.",
  },
  {
    path: "broker.amqp.heartbeat",
    kind: seconds("1s", "65535s", "no heartbeat"),
    default: "60s",
    doc: "The heartbeat timeout that the broker proposes.",
  },
  {
    path: "broker.amqp.handshake_timeout",
    kind: seconds(),
    default: "10s",
    doc: "The time for the handshake.",
  },
  {
    path: "broker.amqp.max_message_size",
    kind: size("1", "512MiB"),
    default: {
      says: "limits.max_message_size if you set it, otherwise 64MiB",
      of: (_near, _root, _name, written) => written("broker.limits.max_message_size") ?? "64MiB",
    },
    doc: "The largest body. It must also fit into the provider's `max_bytes`.",
  },
  {
    path: "broker.amqp.max_ready",
    kind: count(1),
    default: "2000000",
    doc: "The most ready messages in one queue. Further publishes are refused, and nothing is " +
      "dropped.",
  },
  {
    path: "broker.amqp.max_ready_bytes",
    kind: size(
      "1",
      undefined,
      "no bound on what is stored",
    ),
    default: "none",
    doc: "Their total size. With `none`, a queue still holds at most 256MiB that is not on disk.",
  },
  {
    path: "broker.amqp.max_unacked",
    kind: count(1),
    default: "65535",
    doc: "The most unacknowledged deliveries of one AMQP channel, also with prefetch 0.",
  },
  {
    path: "broker.amqp.consumer_timeout",
    kind: seconds("1s", undefined, "no timeout"),
    default: "none",
    doc: "The time to acknowledge a delivery. The AMQP channel is then closed with 406, and its " +
      "messages are requeued. A queue's `x-consumer-timeout` or `consumer-timeout` policy " +
      "overrides it, in milliseconds. The time runs from the sending, so allow for all " +
      "prefetched messages.",
  },
  {
    path: "broker.amqp.max_objects",
    kind: count(1),
    default: "50000",
    doc: "The most queues, exchanges and bindings together.",
  },
  {
    path: "broker.amqp.publish_batch",
    kind: count(1),
    default: "256",
    doc: "The most messages of one connection in one storage transaction.",
  },
  {
    path: "broker.amqp.outbound_high_water",
    kind: size("1"),
    default: "1MiB",
    doc: "The unsent bytes at which deliveries to a connection pause.",
  },
  {
    path: "broker.amqp.crossing",
    kind: flag,
    default: "true",
    doc: "Whether messages are routed between MQTT topics and the `amq.topic` exchange.",
  },
  {
    path: "broker.amqp.when_full",
    kind: word("a way to treat a full queue", "refuse", "always_refuse", "skip"),
    default: "refuse",
    doc: "What happens to an MQTT message for a full durable queue. `refuse` refuses the " +
      "publish, unless the queue's user may only read the topic and the message has another " +
      "destination. `always_refuse` makes no such exception, for AMQP publishers either. With " +
      "`skip`, only the full queue misses it.",
  },
  {
    path: "broker.amqp.dotted_levels",
    kind: word("a way to treat dots in a topic level", "check", "route"),
    default: "check",
    doc: "What happens if a binding matches an MQTT topic only because a level contains dots. " +
      "With `check`, the publisher needs `write` permission on the routing key too. With " +
      "`route`, the binding gets the message unless a `deny` rule covers the routing key.",
  },
  {
    path: "broker.amqp.requeue_counts_attempt",
    kind: flag,
    default: "true",
    doc: "Whether a nack or reject that requeues a job of a `queue` channel uses up an attempt. " +
      "If not, a consumer can requeue a job for ever.",
  },
] as const satisfies readonly Key[];
