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
    doc: "[AMQP 0-9-1](amqp.md), for RabbitMQ's clients.",
  },
  ...amqpListenerKeys("broker.amqp.listen.tcp"),
  {
    path: "broker.amqp.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "The storage provider that keeps durable AMQP queues. It must be of type `sqlite` or " +
      "`postgresql`.",
  },
  {
    path: "broker.amqp.vhost",
    kind: text,
    default: "/",
    doc: "The name of the default virtual host. MQTT topics and `queue` channels are reachable " +
      "in this virtual host.",
  },
  {
    path: "broker.amqp.definitions_file",
    kind: file,
    doc: "A [`definitions.json`](virtual-hosts.md#definitions) that was exported from RabbitMQ " +
      "or saguin. The broker imports it at every start.",
  },
  {
    path: "broker.amqp.channel_max",
    kind: count(1, 65_535),
    default: "2047",
    doc: "The maximum number of AMQP channels of one connection.",
  },
  {
    path: "broker.amqp.frame_max",
    kind: size("4KiB", "16MiB"),
    default: "128KiB",
    doc: "The largest AMQP frame that a client may send.",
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
    doc: "How long a new AMQP connection may take to finish its handshake before the broker " +
      "closes it.",
  },
  {
    path: "broker.amqp.max_message_size",
    kind: size("1", "512MiB"),
    default: {
      says: "limits.max_message_size if you set it, otherwise 64MiB",
      of: (_near, _root, _name, written) => written("broker.limits.max_message_size") ?? "64MiB",
    },
    doc: "The largest body of an AMQP message. A stored message must also fit into its storage " +
      "provider's `max_bytes`.",
  },
  {
    path: "broker.amqp.max_ready",
    kind: count(1),
    default: "2000000",
    doc: "The maximum number of messages that wait for delivery in one AMQP queue. At the limit, " +
      "the broker refuses further publishes, and drops nothing from the queue.",
  },
  {
    path: "broker.amqp.max_ready_bytes",
    kind: size(
      "1",
      undefined,
      "no bound on what is stored",
    ),
    default: "none",
    doc: "The maximum total size of the messages that wait for delivery in one AMQP queue. At " +
      "the limit, the broker refuses further publishes. Even with `none`, a queue holds at most " +
      "256MiB of messages that are not stored on disk.",
  },
  {
    path: "broker.amqp.max_unacked",
    kind: count(1),
    default: "65535",
    doc: "The maximum number of unacknowledged deliveries on one AMQP channel, even if the " +
      "client asks for unlimited prefetch (0). At the limit, deliveries pause.",
  },
  {
    path: "broker.amqp.consumer_timeout",
    kind: seconds("1s", undefined, "no timeout"),
    default: "none",
    doc: "How long a consumer may take to acknowledge a delivery. After that, the broker closes " +
      "its AMQP channel with 406 and requeues its messages. The time starts when a message is " +
      "sent, so allow enough to work through all prefetched messages. A queue can override it, " +
      "in milliseconds, with the argument `x-consumer-timeout` or the policy `consumer-timeout`.",
  },
  {
    path: "broker.amqp.max_objects",
    kind: count(1),
    default: "50000",
    doc: "The maximum number of queues, exchanges and bindings together.",
  },
  {
    path: "broker.amqp.publish_batch",
    kind: count(1),
    default: "256",
    doc: "The maximum number of publishes from one AMQP connection that the broker stores in one " +
      "transaction.",
  },
  {
    path: "broker.amqp.outbound_high_water",
    kind: size("1"),
    default: "1MiB",
    doc: "The broker pauses deliveries to an AMQP connection while this many bytes wait to be " +
      "sent on it.",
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
    doc: "What happens to an MQTT publish that is routed to a [full durable AMQP " +
      "queue](amqp.md#full-queues-and-full-storage). `skip` accepts the publish, and only " +
      "the full queue misses it. `refuse` refuses the publish, except that it skips a [queue " +
      "whose user may only read the " +
      "topic](reference/amqp.md#a-readers-queue-that-rejects-publishes) if the message has " +
      "another destination. `always_refuse` makes no such exception, for MQTT or AMQP " +
      "publishers.",
  },
  {
    path: "broker.amqp.dotted_levels",
    kind: word("a way to treat dots in a topic level", "check", "route"),
    default: "check",
    doc: "What happens if an AMQP binding matches an MQTT topic only because [a level contains " +
      "dots](reference/amqp.md#dots-in-a-level), as `home.locks.*` matches " +
      "`home/locks.front`. With `check`, the binding gets the message only if the publisher " +
      "may also write `home/locks/front`. With `route`, the binding gets it unless a `deny` " +
      "rule covers that topic.",
  },
  {
    path: "broker.amqp.requeue_counts_attempt",
    kind: flag,
    default: "true",
    doc: "Whether a job of a `queue` channel uses up one of its `retry.max_attempts` when an " +
      "AMQP consumer requeues it with a nack or reject. If false, a consumer can requeue a job " +
      "for ever.",
  },
  {
    path: "broker.amqp.close_when_sessions_full",
    kind: flag,
    default: "true",
    doc: "Whether a publisher without confirms is closed with 506, and all publishers are " +
      "blocked, if its message was only for MQTT sessions and they lost it at `max_bytes`. " +
      "If false, the loss is only counted and logged.",
  },
  {
    path: "broker.amqp.transient_qos",
    kind: count(0, 1),
    default: "0",
    doc: "The MQTT QoS of a message to `amq.topic` that is not persistent. With 1, it crosses " +
      "like a persistent one, so it is stored for [devices that are " +
      "offline](amqp-and-mqtt.md#commands-for-sleeping-devices).",
  },
] as const satisfies readonly Key[];
