/** The configuration keys of AMQP 0-9-1 and of ingest, which copies messages into SQL tables. */
import { widthFault, zoneFault } from "../../platform/time/buckets.ts";
import { eachFault } from "../values/each_path.ts";
import { amqpListenerKeys } from "./listeners.ts";
import { DEFAULT_PERIOD } from "./channels.ts";
import type { Key } from "./key.ts";
import { block, count, file, filter, flag, listeners, optionalBlock, provider } from "./kinds.ts";
import { milliseconds, seconds, size, text, word } from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

export const EXTENSION_KEYS = [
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

  {
    path: "ingest",
    kind: optionalBlock,
    doc: "Copies messages into [SQL tables](sql.md).",
  },
  {
    path: "ingest.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "The database of the tables: sqlite or postgresql.",
  },
  {
    path: "ingest.include_amqp",
    kind: flag,
    default: "false",
    doc: "Whether AMQP messages that cross to MQTT topics are copied too.",
  },
  {
    path: "ingest.routes",
    kind: { of: "rows", short: routeInShort },
    required: true,
    doc: "What goes into which table. A route can also be one string, `FILTER:TABLE`.",
  },
  {
    path: "ingest.routes.filter",
    kind: filter,
    required: true,
    doc: "The topics to copy.",
  },
  {
    path: "ingest.routes.table",
    kind: text,
    required: true,
    doc: "The table's name.",
  },
  {
    path: "ingest.routes.retention_period",
    kind: seconds("1s", undefined, "keep everything"),
    default: DEFAULT_PERIOD,
    doc: "The age at which rows are deleted.",
  },
  {
    path: "ingest.routes.payload",
    kind: word(
      "a kind of payload",
      "json",
      "text",
      "binary",
      "cbor",
      "sparkplug",
      "senml",
      "influx",
    ),
    default: "json",
    doc: "The format of the payloads, which are converted to JSON.",
  },
  {
    path: "ingest.routes.each",
    kind: { of: "text", fault: eachFault },
    doc: "The path of an array whose items each become a row, or `$` if the payload is the " +
      "array. A message whose array is empty or missing becomes one row.",
  },
  {
    path: "ingest.routes.received_at",
    kind: word("a broker", "here", "origin"),
    default: "here",
    doc: "Whether `_received_at` of a message that another saguin broker bridged is its arrival " +
      "here or at the first broker.",
  },
  {
    path: "ingest.routes.qos0_commit_interval",
    kind: milliseconds("1s", "1m", "no wait"),
    default: "none",
    doc: "How long QoS 0 rows and the table's rollups may wait for a commit.",
  },
  {
    path: "ingest.routes.columns",
    kind: { of: "columns" },
    doc: "The JSON keys that become columns. Write a nested key with dots, such as `pos.lat`.",
  },
  {
    path: "ingest.routes.levels",
    kind: { of: "levels" },
    doc: "The topic levels that become TEXT columns. `{site: 2}` stores the second level in " +
      "`site`.",
  },
  {
    path: "ingest.routes.index",
    kind: { of: "indexes" },
    doc: "The table's indexes.",
  },
  {
    path: "ingest.routes.unique",
    kind: { of: "texts" },
    doc: "A row is not inserted if a stored one has the same values in all these columns.",
  },
  {
    path: "ingest.routes.rollups",
    kind: { of: "rows" },
    doc: "Tables with aggregates for each time bucket, which the broker keeps up to date.",
  },
  {
    path: "ingest.routes.rollups.table",
    kind: text,
    required: true,
    doc: "The rollup's name.",
  },
  {
    path: "ingest.routes.rollups.every",
    kind: { of: "text", fault: widthFault },
    default: "1h",
    doc: "The length of a time bucket, such as `15m`, `1h`, `1d`, `1w` or `1mo`.",
  },
  {
    path: "ingest.routes.rollups.time_zone",
    kind: { of: "text", fault: zoneFault },
    default: "UTC",
    doc: "The time zone in which buckets, such as days, begin.",
  },
  {
    path: "ingest.routes.rollups.time",
    kind: text,
    default: { says: "the first TIMESTAMP column, or _received_at" },
    doc: "The column that decides a row's bucket.",
  },
  {
    path: "ingest.routes.rollups.by",
    kind: { of: "texts" },
    doc: "The columns to group by.",
  },
  {
    path: "ingest.routes.rollups.values",
    kind: { of: "texts" },
    required: true,
    doc: "The numeric columns to aggregate.",
  },
  {
    path: "ingest.routes.rollups.retention_period",
    kind: seconds("1s", undefined, "keep everything"),
    default: "none",
    doc: "How long a bucket is kept after its end.",
  },
] as const satisfies readonly Key[];

/** Splits at the last colon, because a topic may contain colons. */
function routeInShort(route: string): readonly (readonly [key: string, text: string])[] {
  const colon = route.lastIndexOf(":");
  if (colon < 0) return [["filter", route.trim()]];
  return [["filter", route.slice(0, colon).trim()], ["table", route.slice(colon + 1).trim()]];
}
