/** The configuration keys of bridges, which connect this broker to other brokers. */
import { topicFault } from "../../topics/filter.ts";
import { peerFault } from "../peer.ts";
import type { Key } from "./key.ts";
import { count, file, filter, milliseconds, seconds, size, text, word } from "./kinds.ts";

const keep = size("1KiB", undefined, "broadcasts do not wait for the link");

export const BRIDGE_KEYS = [
  { path: "bridges", kind: { of: "named", noun: "bridge" }, doc: "Links to other brokers." },
  {
    path: "bridges.*.peer",
    field: false,
    kind: { of: "text", fault: peerFault },
    required: true,
    doc:
      "The other broker, as scheme://host:port with the scheme tcp, tls, ws or wss; the last two take a path.",
  },
  {
    path: "bridges.*.client_id",
    kind: text,
    required: true,
    doc: "Client id at the other broker; it owns a session there.",
  },
  {
    path: "bridges.*.user",
    kind: text,
    doc: "User name at the other broker.",
  },
  {
    path: "bridges.*.password_file",
    kind: file,
    doc: "A file that holds the password of user and nothing else.",
  },
  {
    path: "bridges.*.local_user",
    kind: text,
    default: { says: "the rules alone decide" },
    doc: "The user as whom acl_file judges what comes in.",
  },
  {
    path: "bridges.*.ca_file",
    kind: file,
    default: { says: "the system's authorities" },
    doc: "Authorities that sign the other broker's certificate.",
  },
  { path: "bridges.*.cert_file", kind: file, doc: "Certificate shown to the other broker." },
  { path: "bridges.*.key_file", kind: file, doc: "Private key of cert_file." },
  {
    path: "bridges.*.protocol_version",
    field: false,
    kind: word("a protocol version", "auto", "5", "3.1.1"),
    default: "auto",
    doc: "auto speaks MQTT 5, and 3.1.1 with a broker that says it has nothing newer.",
  },
  {
    path: "bridges.*.max_qos",
    field: false,
    kind: count(1, 2),
    default: "2",
    doc: "The highest QoS on the link; 1 for a broker that hangs up on QoS 2.",
  },
  {
    path: "bridges.*.keep_alive",
    kind: seconds("1s", "65535s"),
    default: "60s",
    doc: "Silence after which the link is tested, and how long the answer may take.",
  },
  {
    path: "bridges.*.connect_timeout",
    kind: seconds("1s", "10m"),
    default: "20s",
    doc: "How long one attempt to connect may take.",
  },
  {
    path: "bridges.*.retry_min",
    kind: milliseconds("10ms", "1d"),
    default: "1s",
    doc: "The wait after a first failure; it doubles with each further one.",
  },
  {
    path: "bridges.*.retry_max",
    kind: milliseconds("10ms", "1d"),
    default: "30s",
    doc: "The longest wait between two attempts, whatever retry_min says.",
  },
  {
    path: "bridges.*.status_topic",
    kind: { of: "text", fault: statusTopicFault },
    doc: "A retained topic at the other broker that says online or offline.",
  },
  {
    path: "bridges.*.keep",
    field: false,
    kind: keep,
    default: "none",
    doc: "The keep of every outbound rule that states none.",
  },
  {
    path: "bridges.*.session_expiry",
    kind: seconds("1s", "4294967294s"),
    default: "30d",
    why: "the other broker must be able to forget the session",
    doc: "How long the other broker keeps the bridge's session while the link is down.",
  },
  {
    path: "bridges.*.receive_maximum",
    kind: count(1, 65_535),
    default: "256",
    why: "nothing would cross, or MQTT could not count it",
    doc: "Records in flight in either direction, and the most that a crash repeats.",
  },
  {
    path: "bridges.*.inflight_per_topic",
    kind: count(1, 65_535),
    default: "1",
    doc:
      "Records of one topic that are being stored at once; above 1, one that is refused can be overtaken.",
  },
  {
    path: "bridges.*.ack_interval",
    kind: milliseconds("1ms", "1s"),
    default: "5ms",
    why: "a longer wait would stall the other broker, and no timer is shorter",
    doc: "How long a stored record waits at most to be acknowledged together with others.",
  },
  {
    path: "bridges.*.topics",
    kind: { of: "rows" },
    required: true,
    doc: "What crosses; the first rule that matches a record decides.",
  },
  {
    path: "bridges.*.topics.filter",
    kind: filter,
    required: true,
    doc: "Topics that cross, as they are called where they come from.",
  },
  {
    path: "bridges.*.topics.topic",
    kind: text,
    doc: "The topic on arrival, with $1 and $# for what the filter's wildcards matched.",
  },
  {
    path: "bridges.*.topics.direction",
    kind: word("a direction", "in", "out", "both"),
    required: true,
    doc: "in is towards this broker, out is away from it.",
  },
  {
    path: "bridges.*.topics.keep",
    kind: keep,
    default: { says: "the keep of the bridge" },
    doc: "Broadcasts of this rule wait on the disk up to this size; then the oldest go.",
  },
] as const satisfies readonly Key[];

function statusTopicFault(topic: string): string | undefined {
  const fault = topicFault(topic);
  return fault && `is no topic: ${fault}; write one such as gateways/north/status`;
}
