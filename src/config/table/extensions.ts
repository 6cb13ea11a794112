/** The configuration keys of AMQP 0-9-1 and of ingest, which copies messages into SQL tables. */
import { widthFault, zoneFault } from "../../platform/buckets.ts";
import { amqpListenerKeys } from "./listeners.ts";
import { DEFAULT_PERIOD } from "./channels.ts";
import type { Key } from "./key.ts";
import { block, count, filter, flag, listeners, optionalBlock, provider } from "./kinds.ts";
import { seconds, size, text, word } from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

export const EXTENSION_KEYS = [
  { path: "broker.amqp", kind: optionalBlock, doc: "AMQP 0-9-1; absent, nothing listens." },
  { path: "broker.amqp.listen", kind: block, doc: "The AMQP listeners." },
  { path: "broker.amqp.listen.tcp", kind: listeners, doc: "AMQP over TCP, AMQPS with tls." },
  ...amqpListenerKeys("broker.amqp.listen.tcp"),
  {
    path: "broker.amqp.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Provider of AMQP queues; only sqlite can keep a durable one.",
  },
  { path: "broker.amqp.vhost", kind: text, default: "/", doc: "The one virtual host." },
  {
    path: "broker.amqp.channel_max",
    kind: count(1, 65_535),
    default: "2047",
    doc: "Most AMQP channels of one connection.",
  },
  {
    path: "broker.amqp.frame_max",
    kind: size("4KiB", "16MiB"),
    default: "128KiB",
    doc: "Largest AMQP frame.",
  },
  {
    path: "broker.amqp.heartbeat",
    kind: seconds("1s", "65535s", "no heartbeat"),
    default: "60s",
    doc: "Heartbeat offered to clients.",
  },
  {
    path: "broker.amqp.handshake_timeout",
    kind: seconds(),
    default: "10s",
    doc: "Time from accept to an open connection.",
  },
  {
    path: "broker.amqp.max_message_size",
    kind: size("1", "512MiB"),
    default: {
      says: "64MiB, or limits.max_message_size where that is written",
      of: (_near, _root, _name, written) => written("broker.limits.max_message_size") ?? "64MiB",
    },
    doc: "Largest body of an AMQP message; never more than max_bytes of its provider.",
  },
  {
    path: "broker.amqp.max_ready",
    kind: count(1),
    default: "2000000",
    doc:
      "Most messages ready in one AMQP queue; further publishes are refused, nothing is dropped.",
  },
  {
    path: "broker.amqp.max_ready_bytes",
    kind: size(
      "1",
      undefined,
      "no bound on what is stored",
    ),
    default: "none",
    doc: "Most bytes ready in one AMQP queue; with none, 256MiB of those that are not stored.",
  },
  {
    path: "broker.amqp.max_unacked",
    kind: count(1),
    default: "65535",
    doc: "Most unacknowledged deliveries of one AMQP channel, prefetch 0 included.",
  },
  {
    path: "broker.amqp.max_objects",
    kind: count(1),
    default: "50000",
    doc: "Most queues, exchanges and bindings together.",
  },
  {
    path: "broker.amqp.publish_batch",
    kind: count(1),
    default: "256",
    doc: "Most publishes of one connection in one transaction.",
  },
  {
    path: "broker.amqp.outbound_high_water",
    kind: size("1"),
    default: "1MiB",
    doc: "Bytes waiting on one socket at which its deliveries pause.",
  },
  {
    path: "broker.amqp.crossing",
    kind: flag,
    default: "true",
    doc: "Whether amq.topic and MQTT topics see each other's publishes.",
  },
  {
    path: "broker.amqp.when_full",
    kind: word("a way to treat a full queue", "refuse", "skip"),
    default: "refuse",
    doc: "Whether a full durable queue refuses an MQTT publish, or alone misses its copy.",
  },
  {
    path: "broker.amqp.requeue_counts_attempt",
    kind: flag,
    default: "true",
    doc: "Whether a nack or reject with requeue uses one attempt of a queue channel's job.",
  },

  { path: "ingest", kind: optionalBlock, doc: "Publishes as rows of SQL tables; absent, none." },
  {
    path: "ingest.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "Provider whose database holds the tables; sqlite.",
  },
  {
    path: "ingest.include_amqp",
    kind: flag,
    default: "false",
    doc: "Whether AMQP publishes that cross to MQTT are copied too.",
  },
  {
    path: "ingest.routes",
    kind: { of: "rows", short: routeInShort },
    required: true,
    doc: "Which topics go to which table; filter:table is the short form of a route.",
  },
  { path: "ingest.routes.filter", kind: filter, required: true, doc: "Topics of the route." },
  { path: "ingest.routes.table", kind: text, required: true, doc: "Table of the route." },
  {
    path: "ingest.routes.retention_period",
    kind: seconds("1s", undefined, "keep everything"),
    default: DEFAULT_PERIOD,
    doc: "Age at which rows of the table are deleted.",
  },
  {
    path: "ingest.routes.payload",
    kind: word("a kind of payload", "json", "text", "binary", "cbor", "sparkplug"),
    default: "json",
    doc: "How the route's payloads become documents.",
  },
  {
    path: "ingest.routes.columns",
    kind: { of: "columns" },
    doc: "Payload keys that become columns, dots for nesting, with their types.",
  },
  {
    path: "ingest.routes.levels",
    kind: { of: "levels" },
    doc: "Levels of the topic that become TEXT columns; the first level is 1.",
  },
  {
    path: "ingest.routes.index",
    kind: { of: "indexes" },
    doc: "The indexes of the table, each of one column or of several.",
  },
  {
    path: "ingest.routes.unique",
    kind: { of: "texts" },
    doc: "Columns in which a publish must differ from every stored row to become one.",
  },
  {
    path: "ingest.routes.rollups",
    kind: { of: "rows" },
    doc: "Tables of figures that the broker keeps of the route's table.",
  },
  {
    path: "ingest.routes.rollups.table",
    kind: text,
    required: true,
    doc: "Table of the figures.",
  },
  {
    path: "ingest.routes.rollups.every",
    kind: { of: "text", fault: widthFault },
    default: "1h",
    doc: "Width of a bucket: 15m, 1h, 1d, 1w, 1mo or the like.",
  },
  {
    path: "ingest.routes.rollups.time_zone",
    kind: { of: "text", fault: zoneFault },
    default: "UTC",
    doc: "Whose clocks say where a bucket begins.",
  },
  {
    path: "ingest.routes.rollups.time",
    kind: text,
    default: { says: "the first TIMESTAMP column, or _received_at" },
    doc: "Column that puts a row into its bucket.",
  },
  {
    path: "ingest.routes.rollups.by",
    kind: { of: "texts" },
    doc: "Columns whose values have figures of their own.",
  },
  {
    path: "ingest.routes.rollups.values",
    kind: { of: "texts" },
    required: true,
    doc: "Number columns that figures are kept of.",
  },
  {
    path: "ingest.routes.rollups.retention_period",
    kind: seconds("1s", undefined, "keep everything"),
    default: "none",
    doc: "Age at which a bucket is deleted, from its end.",
  },
] as const satisfies readonly Key[];

/**
 * Parses the short form `filter:table` of a route. It splits at the last colon, because a topic may
 * contain colons.
 */
function routeInShort(route: string): readonly (readonly [key: string, text: string])[] {
  const colon = route.lastIndexOf(":");
  if (colon < 0) return [["filter", route.trim()]];
  return [["filter", route.slice(0, colon).trim()], ["table", route.slice(colon + 1).trim()]];
}
