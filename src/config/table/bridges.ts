/** The configuration keys of bridges, which connect this broker to other brokers. */
import { topicFault } from "../../topics/filter.ts";
import { peerFault, proxyFault } from "../values/peer.ts";
import { withoutPassword } from "../values/postgresql_url.ts";
import {
  isWebhookUrl,
  shownWebhookUrl,
  signingSecretFault,
  webhookHeaderFault,
  webhookUrlFault,
} from "../resolve/webhooks.ts";
import { clientTlsKeys } from "./client_tls.ts";
import type { Key } from "./key.ts";
import { count, file, filter, flag, milliseconds, seconds, size, text, word } from "./kinds.ts";

const keep = size("1KiB", undefined, "broadcasts do not wait for the link");

export const BRIDGE_KEYS = [
  {
    path: "bridges",
    kind: { of: "named", noun: "bridge" },
    doc: "The [bridges](bridges.md) and [webhooks](webhooks.md), by name. Each also takes the " +
      "[TLS keys](#tls-to-other-servers).",
  },
  {
    path: "bridges.*.peer",
    field: false,
    kind: {
      of: "text",
      fault: (text: string) => isWebhookUrl(text) ? webhookUrlFault(text) : peerFault(text),
    },
    required: true,
    itemFault: (text: string) =>
      isWebhookUrl(text) ? "is a webhook, which takes no list; write one URL" : peerFault(text),
    shown: shownPeer,
    doc: "The other broker as `scheme://host:port`, with `tcp`, `tls`, `ws` or `wss`. The last " +
      "two may have a path. A list is tried in turn. An `http://` or `https://` URL makes a webhook.",
  },
  {
    path: "bridges.*.client_id",
    field: false,
    kind: text,
    required: true,
    optionalIf: (near) => isWebhookUrl(near("peer")),
    doc: "The client id at the peer, which no other client may use. A webhook has none.",
  },
  {
    path: "bridges.*.user",
    kind: text,
    doc: "The user name at the peer, or a webhook's Basic login.",
  },
  {
    path: "bridges.*.password_file",
    kind: file,
    doc: "A file with only that user's password.",
  },
  {
    path: "bridges.*.local_user",
    kind: text,
    default: { says: "no ACL check" },
    doc: "The user of `acl_file` whose permissions limit what the bridge publishes here, or what " +
      "a webhook sends.",
  },
  ...clientTlsKeys("bridges.*"),
  {
    path: "bridges.*.verify_host_name",
    kind: flag,
    default: "true",
    doc: "If false, any certificate that `ca_file` verifies may be the peer's.",
  },
  {
    path: "bridges.*.alpn",
    kind: { of: "text", fault: alpnFault },
    doc: "The ALPN protocol name. AWS IoT Core needs `x-amzn-mqtt-ca` on port 443.",
  },
  {
    path: "bridges.*.proxy",
    kind: { of: "text", fault: proxyFault },
    shown: (text: string) => text.replace(/^(\w+:\/\/)?.*@/s, "$1***@"),
    doc: "An HTTP proxy for a CONNECT tunnel, as `http://host:port`.",
  },
  {
    path: "bridges.*.proxy_user",
    kind: text,
    doc: "The Basic login at the proxy.",
  },
  {
    path: "bridges.*.proxy_password_file",
    kind: file,
    doc: "A file with only that user's password.",
  },
  {
    path: "bridges.*.connect_user_properties",
    kind: flag,
    default: "true",
    doc: "Whether the CONNECT has the User Properties by which saguin brokers recognise each " +
      "other. Some peers refuse them.",
  },
  {
    path: "bridges.*.send_retain",
    kind: flag,
    default: "true",
    doc: "Whether forwarded messages keep their RETAIN flag. Some peers refuse it.",
  },
  {
    path: "bridges.*.protocol_version",
    field: false,
    kind: word("a protocol version", "auto", "5", "3.1.1"),
    default: "auto",
    doc: "`auto` tries MQTT 5, and falls back to 3.1.1.",
  },
  {
    path: "bridges.*.try_private",
    kind: flag,
    default: "false",
    doc: "Whether an MQTT 3.1.1 bridge says that it is one. mosquitto and saguin then keep the " +
      "RETAIN flag of live messages, and do not send its own messages back. A change renews the " +
      "subscriptions, and misses what is published in between.",
  },
  {
    path: "bridges.*.max_qos",
    field: false,
    kind: count(1, 2),
    default: "2",
    doc: "The highest QoS. Write 1 if the peer disconnects on QoS 2.",
  },
  {
    path: "bridges.*.keep_alive",
    kind: seconds("1s", "65535s"),
    default: "60s",
    doc: "The idle time before a ping, and the time for its reply.",
  },
  {
    path: "bridges.*.connect_timeout",
    kind: seconds("1s", "10m"),
    default: "20s",
    doc: "The timeout for one connection attempt.",
  },
  {
    path: "bridges.*.retry_min",
    kind: milliseconds("10ms", "1d"),
    default: "1s",
    doc: "The delay after the first failed connection attempt. It doubles with each further one.",
  },
  {
    path: "bridges.*.retry_max",
    kind: milliseconds("10ms", "1d"),
    default: "30s",
    doc: "The longest such delay, even if `retry_min` is longer.",
  },
  {
    path: "bridges.*.status_topic",
    kind: { of: "text", fault: statusTopicFault },
    doc: "A topic on the peer with the retained message `online` or `offline`.",
  },
  {
    path: "bridges.*.notification_topic",
    field: false,
    kind: { of: "text", fault: notificationTopicFault },
    default: { says: "`$SYS/broker/connection/<client_id>/state`" },
    doc: "A topic on this broker with the retained state of the link, `1` or `0`. `none` " +
      "publishes nothing. For a webhook, its name stands in place of the client id.",
  },
  {
    path: "bridges.*.send_existing_values",
    kind: flag,
    default: "false",
    doc: "Whether a new outbound rule also sends the retained messages and `latest` values that " +
      "are already stored. A webhook leaves out resolved alerts.",
  },
  {
    path: "bridges.*.keep",
    field: false,
    kind: keep,
    default: { says: "16MiB and 7 days, for QoS 1, QoS 2 and retained messages" },
    doc: "The default of each rule's `keep`.",
  },
  {
    path: "bridges.*.clean_session",
    kind: flag,
    default: "false",
    doc: "Whether the peer forgets the session when the link ends, so that nothing waits there.",
  },
  {
    path: "bridges.*.session_expiry",
    kind: seconds("1s", "4294967294s"),
    default: "30d",
    why: "the other broker must be able to forget the session",
    doc: "How long the peer keeps the session while the link is down.",
  },
  {
    path: "bridges.*.receive_maximum",
    kind: count(1, 65_535),
    default: "256",
    why: "nothing would cross, or MQTT could not count it",
    doc: "The most messages in flight in each direction, and so the most that are sent again " +
      "after a crash.",
  },
  {
    path: "bridges.*.inflight_per_topic",
    kind: count(1, 65_535),
    default: "1",
    doc: "The most messages of one topic in flight. Above 1, later messages can overtake one " +
      "that the peer refuses, also at a saguin, which needs no such setting. It does not apply " +
      "to a topic with neither a channel nor a size in `keep`.",
  },
  {
    path: "bridges.*.whole_window",
    kind: flag,
    default: {
      says: "true, or false if inflight_per_topic is written",
      of: (_near, _root, _name, _written, writtenNear) => `${!writtenNear("inflight_per_topic")}`,
    },
    doc: "Whether an MQTT 3.1.1 bridge may have `receive_maximum` messages of one topic in " +
      "flight, instead of `inflight_per_topic`.",
  },
  {
    path: "bridges.*.strict_sparkplug_order",
    kind: flag,
    default: "false",
    doc: "Whether stored Sparkplug records keep their order across topics. `inflight_per_topic` " +
      "then limits them only if it is written, and all wait for a topic that is at that limit.",
  },
  {
    path: "bridges.*.max_publish_rate",
    kind: count(1, 1_000_000, "no limit"),
    default: "none",
    doc: "The most messages, or requests of a webhook, per second. Keep it below a cloud " +
      "service's limit.",
  },
  {
    path: "bridges.*.publish_timeout",
    kind: seconds("1s", "1d"),
    default: "20s",
    doc: "How long to wait for an acknowledgement before reconnecting and sending again: at most " +
      "twice `keep_alive`, but longer for a large message. For a webhook, the time for a " +
      "request.",
  },
  {
    path: "bridges.*.parked_retry_bytes",
    kind: size("1KiB"),
    default: "1MiB",
    doc: "The bytes per day for retrying parked topics, whose messages the peer keeps refusing.",
  },
  {
    path: "bridges.*.ack_interval",
    kind: milliseconds("1ms", "1s"),
    default: "5ms",
    why: "a longer wait would stall the other broker, and no timer is shorter",
    doc: "How long an acknowledgement may wait to be sent with others.",
  },
  {
    path: "bridges.*.format",
    field: false,
    kind: word("a format", "batch", "raw"),
    default: "batch",
    doc: "What a webhook posts: a JSON object with a list of records, or one message's payload.",
  },
  {
    path: "bridges.*.batch_records",
    field: false,
    kind: count(1, 10_000),
    default: "100",
    doc: "The most records in a webhook's request.",
  },
  {
    path: "bridges.*.batch_bytes",
    field: false,
    kind: size("1KiB", "8MiB"),
    default: "256KiB",
    doc: "The largest body of a webhook's request. A larger record is sent alone.",
  },
  {
    path: "bridges.*.headers",
    field: false,
    kind: { of: "pairs", fault: webhookHeaderFault },
    doc: "Further headers of a webhook, such as `Authorization`. Their values are never printed.",
  },
  {
    path: "bridges.*.signing_secret",
    field: false,
    kind: { of: "text", fault: signingSecretFault },
    shown: (text: string) => /^\$\{env:\w+\}$/.test(text) ? text : "***",
    doc: "A webhook's secret: `whsec_` and random bytes in base64. Each of several, separated by " +
      "spaces, adds a signature.",
  },
  {
    path: "bridges.*.signing_secret_file",
    kind: file,
    doc: "A file with one signing secret on each line, instead of `signing_secret`.",
  },
  {
    path: "bridges.*.topics",
    kind: { of: "rows" },
    required: true,
    doc: "The rules for what is forwarded. The first match applies.",
  },
  {
    path: "bridges.*.topics.filter",
    kind: filter,
    required: true,
    doc: "The topics to forward, as the source broker names them.",
  },
  {
    path: "bridges.*.topics.topic",
    kind: text,
    doc: "The topic at the destination. `$1`, `$2` and so on stand for the filter's `+` levels, " +
      "`$#` for its `#`, and `$$` for `$`.",
  },
  {
    path: "bridges.*.topics.direction",
    kind: word("a direction", "in", "out", "both"),
    required: true,
    doc: "`in` is from the peer, and `out` is to the peer.",
  },
  {
    path: "bridges.*.topics.keep",
    kind: keep,
    default: { says: "the bridge's keep" },
    doc: "The disk buffer for outgoing messages while the peer is unreachable. When it is full, " +
      "the oldest are dropped. Topics of a channel need none.",
  },
  {
    path: "bridges.*.topics.max_qos",
    kind: count(0, 2),
    doc: "The rule's highest QoS. With it, messages at QoS 0 never wait for the link.",
  },
  {
    path: "bridges.*.topics.relay",
    kind: flag,
    default: "false",
    doc: "Whether this outbound rule also forwards what came over other bridges.",
  },
  {
    path: "bridges.*.topics.resend_lost",
    kind: flag,
    default: "false",
    doc: "Whether this outbound rule resends the `append` records that a saguin peer has lost.",
  },
] as const satisfies readonly Key[];

function shownPeer(text: string): string {
  // A mistyped scheme must not put a webhook's token into the error message.
  if (/^\s*h\w{2,4}:?\//i.test(text)) return shownWebhookUrl(text);
  // A valid address has no password, but users may try to write one.
  return peerFault(text) === undefined ? text : withoutPassword(text);
}

export function notificationTopicFault(topic: string): string | undefined {
  const reserved = topic.startsWith("$") && !topic.startsWith("$SYS/");
  const fault = topicFault(topic) ?? (reserved ? "only $SYS/ may begin with $" : undefined);
  return fault && `is no topic: ${fault}; write one such as health/uplink, or none`;
}

export function alpnFault(name: string): string | undefined {
  return /^[!-~]{1,255}$/.test(name)
    ? undefined
    : "is no ALPN name; write up to 255 ASCII characters without spaces, such as mqtt";
}

function statusTopicFault(topic: string): string | undefined {
  const fault = topicFault(topic);
  return fault && `is no topic: ${fault}; write one such as gateways/north/status`;
}
