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
    doc: "The address of the other broker, the *peer*, as `scheme://host:port`. The scheme is " +
      "`tcp`, `tls`, `ws` or `wss`, and a `ws` or `wss` address may have a path. If you list " +
      "several addresses, the bridge tries them in turn. An `http://` or `https://` URL makes " +
      "this bridge a [webhook](webhooks.md).",
  },
  {
    path: "bridges.*.client_id",
    field: false,
    kind: text,
    required: true,
    optionalIf: (near) => isWebhookUrl(near("peer")),
    doc: "The client id with which the bridge connects to the peer. No other client of the peer " +
      "may use the same id. Leave it out for a webhook.",
  },
  {
    path: "bridges.*.user",
    kind: text,
    doc: "The user name with which the bridge logs in at the peer. A webhook sends it by HTTP " +
      "Basic authentication.",
  },
  {
    path: "bridges.*.password_file",
    kind: file,
    doc: "A file that contains only the password of the bridge's `user`, in plain text.",
  },
  {
    path: "bridges.*.local_user",
    kind: text,
    default: { says: "no ACL check" },
    doc: "A user in this broker's ACL file. The bridge may then publish here only what that user " +
      "may publish, and a webhook sends only what that user may read. Set it if you do not fully " +
      "trust the peer.",
  },
  ...clientTlsKeys("bridges.*"),
  {
    path: "bridges.*.verify_host_name",
    kind: flag,
    default: "true",
    doc: "Whether the peer's certificate must name the host in `peer`. With `false`, the bridge " +
      "accepts any certificate that `ca_file` verifies, so use that only with your own CA.",
  },
  {
    path: "bridges.*.alpn",
    kind: { of: "text", fault: alpnFault },
    doc: "The ALPN protocol name that the bridge offers in the TLS handshake. AWS IoT Core needs " +
      "`x-amzn-mqtt-ca` on port 443.",
  },
  {
    path: "bridges.*.proxy",
    kind: { of: "text", fault: proxyFault },
    shown: (text: string) => text.replace(/^(\w+:\/\/)?.*@/s, "$1***@"),
    doc: "An HTTP proxy, as `http://host:port`, through which the bridge reaches the peer by a " +
      "CONNECT tunnel.",
  },
  {
    path: "bridges.*.proxy_user",
    kind: text,
    doc: "The user name for HTTP Basic authentication at the `proxy`.",
  },
  {
    path: "bridges.*.proxy_password_file",
    kind: file,
    doc: "A file that contains only the password of `proxy_user`.",
  },
  {
    path: "bridges.*.connect_user_properties",
    kind: flag,
    default: "true",
    doc: "Whether the bridge's CONNECT has the User Properties by which saguin brokers recognise " +
      "each other. Write `false` if the peer refuses a CONNECT with User Properties.",
  },
  {
    path: "bridges.*.send_retain",
    kind: flag,
    default: "true",
    doc: "Whether forwarded messages keep their RETAIN flag. Write `false` if the peer refuses " +
      "retained messages.",
  },
  {
    path: "bridges.*.protocol_version",
    field: false,
    kind: word("a protocol version", "auto", "5", "3.1.1"),
    default: "auto",
    doc: "The MQTT version that the bridge speaks. `auto` tries MQTT 5, and falls back to 3.1.1. " +
      'Write `"3.1.1"` if the peer closes an MQTT 5 connection without a CONNACK.',
  },
  {
    path: "bridges.*.try_private",
    kind: flag,
    default: "false",
    doc: "Whether a bridge over MQTT 3.1.1 tells the peer that it is a bridge, as mosquitto's " +
      "option of this name does. A mosquitto or saguin peer then keeps the RETAIN flag of live " +
      "messages, and does not send the bridge's own messages back. When you change this key, the " +
      "bridge subscribes anew, and misses what is published at that moment.",
  },
  {
    path: "bridges.*.max_qos",
    field: false,
    kind: count(1, 2),
    default: "2",
    doc: "The highest QoS that the bridge uses. Write 1 if the peer disconnects on QoS 2.",
  },
  {
    path: "bridges.*.keep_alive",
    kind: seconds("1s", "65535s"),
    default: "60s",
    doc: "How long the link may be idle before the bridge sends a ping, and how long the bridge " +
      "waits for the reply. Raise it on a metered link.",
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
    doc: "How long the bridge waits after its first failed connection attempt. The delay doubles " +
      "with each further failure, up to `retry_max`.",
  },
  {
    path: "bridges.*.retry_max",
    kind: milliseconds("10ms", "1d"),
    default: "30s",
    doc: "The longest delay between two connection attempts. It also applies if `retry_min` is " +
      "longer. Raise it on a metered link.",
  },
  {
    path: "bridges.*.status_topic",
    kind: { of: "text", fault: statusTopicFault },
    doc: "A topic on the peer where the bridge keeps the retained message `online` or `offline`. " +
      "Set it to watch your gateways from the central broker.",
  },
  {
    path: "bridges.*.notification_topic",
    field: false,
    kind: { of: "text", fault: notificationTopicFault },
    default: { says: "`$SYS/broker/connection/<client_id>/state`" },
    doc: "The topic on this broker whose retained message says whether the link is up (`1`) or " +
      "down (`0`). Write `none` to publish nothing. A webhook's default topic has the webhook's " +
      "name in place of `<client_id>`.",
  },
  {
    path: "bridges.*.send_existing_values",
    kind: flag,
    default: { says: "only to a saguin that has no newer ones" },
    doc: "Whether a new outbound rule begins by sending the retained messages and `latest` " +
      "values that are already stored. If true, any peer gets them, also from an older rule. " +
      "If false, the rule sends only later changes. A webhook leaves out alerts that are " +
      "already resolved.",
  },
  {
    path: "bridges.*.keep",
    field: false,
    kind: keep,
    default: { says: "16MiB, for QoS 1, QoS 2, retained messages and Sparkplug" },
    doc: "The size of each rule's [disk buffer](bridges.md#what-happens-while-the-link-is-down), " +
      "unless the rule sets its own `keep`. The buffer holds outgoing messages of ordinary " +
      "topics (*broadcasts*) while the link is down. With a size, it takes messages of any QoS " +
      "and age.",
  },
  {
    path: "bridges.*.clean_session",
    kind: flag,
    default: "false",
    doc: "Whether the peer discards the bridge's session when the link ends. The peer then " +
      "queues no messages for the bridge during an outage. Set it if the peer admits only clean " +
      "sessions.",
  },
  {
    path: "bridges.*.session_expiry",
    kind: seconds("1s", "4294967294s"),
    default: "30d",
    why: "the other broker must be able to forget the session",
    doc: "How long the peer keeps the bridge's session, with the messages that wait in it, while " +
      "the link is down. Make it longer than your longest outage.",
  },
  {
    path: "bridges.*.receive_maximum",
    kind: count(1, 65_535),
    default: "256",
    why: "nothing would cross, or MQTT could not count it",
    doc: "The maximum number of unacknowledged messages in each direction. A higher number is " +
      "faster on a link with long round trips, but up to this many messages are sent again after " +
      "a crash.",
  },
  {
    path: "bridges.*.inflight_per_topic",
    kind: count(1, 65_535),
    default: "1",
    doc: "The maximum number of unacknowledged messages of one topic. Raise it if [a busy topic " +
      "lags](bridge-trouble.md#speed), and accept that later messages can then overtake one " +
      "that the peer refuses. Do not set it if the peer is a saguin: the default is already " +
      "fast there, and a higher number gives up the order. The limit applies only to topics " +
      "of a channel, and to rules with a size in `keep`.",
  },
  {
    path: "bridges.*.whole_window",
    kind: flag,
    default: {
      says: "true, or false if inflight_per_topic is written",
      of: (_near, _root, _name, _written, writtenNear) => `${!writtenNear("inflight_per_topic")}`,
    },
    doc: "Whether a bridge over MQTT 3.1.1 ignores `inflight_per_topic`, and sends up to " +
      "`receive_maximum` messages of one topic without waiting for acknowledgements. That is " +
      "faster, and keeps the order, because an MQTT 3.1.1 peer cannot refuse one message and " +
      "accept the next.",
  },
  {
    path: "bridges.*.max_publish_rate",
    kind: count(1, 1_000_000, "no limit"),
    default: "none",
    doc: "The maximum number of messages that the bridge sends per second. For a webhook, it " +
      "counts requests. Set it below the rate limit of a cloud service.",
  },
  {
    path: "bridges.*.publish_timeout",
    kind: seconds("1s", "1d"),
    default: "20s",
    doc: "How long the bridge waits for the peer to acknowledge a message before it reconnects " +
      "and sends the message again. A value above twice `keep_alive` counts as twice " +
      "`keep_alive`, and a large message gets extra time. For a webhook, this is the timeout of " +
      "one request.",
  },
  {
    path: "bridges.*.parked_retry_bytes",
    kind: size("1KiB"),
    default: "1MiB",
    doc: "How many bytes a day the bridge may spend on retrying [parked " +
      "topics](bridge-trouble.md#refused-messages), whose messages the peer keeps refusing. " +
      "Lower it on a metered link.",
  },
  {
    path: "bridges.*.ack_interval",
    kind: milliseconds("1ms", "1s"),
    default: "5ms",
    why: "a longer wait would stall the other broker, and no timer is shorter",
    doc: "How long the bridge may delay its acknowledgement of an incoming message, in order to " +
      "send several together.",
  },
  {
    path: "bridges.*.format",
    field: false,
    kind: word("a format", "batch", "raw"),
    default: "batch",
    doc: "The body of a webhook's request. `batch` is a JSON object with a list of records, and " +
      "`raw` is the bare payload of one message.",
  },
  {
    path: "bridges.*.batch_records",
    field: false,
    kind: count(1, 10_000),
    default: "100",
    doc: "The maximum number of records in a webhook's request.",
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
    doc: "The secret with which a webhook [signs its requests](webhooks.md#signing-requests): " +
      "`whsec_` followed by random bytes in base64. If you write several secrets, separated by " +
      "spaces, each request gets a signature for each.",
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
    doc: "The [rules](bridges.md#rules) that say which topics the bridge forwards, and in which " +
      "direction. The first matching rule of a direction applies.",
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
    doc: "The topic that a forwarded message gets at the destination. `$1`, `$2` and so on stand " +
      "for what each `+` of the filter matched, and `$#` for what its `#` matched. Write `$$` " +
      "for a literal `$`.",
  },
  {
    path: "bridges.*.topics.direction",
    kind: word("a direction", "in", "out", "both"),
    required: true,
    doc: "`in` forwards from the peer to this broker, `out` from this broker to the peer, and " +
      "`both` in both directions.",
  },
  {
    path: "bridges.*.topics.keep",
    kind: keep,
    default: { says: "the bridge's keep" },
    doc: "The size of this rule's [disk buffer](bridges.md#what-happens-while-the-link-is-down), " +
      "which holds outgoing messages of ordinary topics (*broadcasts*) while the link is down. A " +
      "full buffer drops its oldest messages. Topics of a channel need no buffer, because they " +
      "wait in the channel.",
  },
  {
    path: "bridges.*.topics.max_qos",
    kind: count(0, 2),
    doc: "The highest QoS at which this rule forwards. If you set it, QoS 0 messages outside " +
      "channels are dropped while the link is down. Write 0 for commands that must not arrive " +
      "late.",
  },
  {
    path: "bridges.*.topics.relay",
    kind: flag,
    default: "false",
    doc: "Whether this outbound rule also forwards messages that this broker's other bridges " +
      "brought in. Set it on a broker in the middle of a chain.",
  },
  {
    path: "bridges.*.topics.resend_lost",
    kind: flag,
    default: { says: "only into the peer's `append` channels and tables" },
    doc: "Whether this outbound rule [sends records of an `append` channel " +
      "again](refills.md) when a saguin peer has lost them, for example by restoring a backup. " +
      "If true, they also become jobs and values there, and reach the subscribers of ordinary " +
      "topics. If false, the bridge only reports the loss.",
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
