/** The configuration keys of `broker.limits`, which limit the resources that clients can use. */
import type { Key } from "./key.ts";
import { block, count, milliseconds, seconds, size } from "./kinds.ts";
import { readSize, writeSize } from "../values/units.ts";

/**
 * The highest value to which a packet size limit can be set. It is about the largest size that
 * MQTT's Remaining Length can encode.
 */
const LARGEST_PACKET = "256MiB";
const LONGEST_STRING = 65_535;

function against(
  choose: (a: number, b: number) => number,
  text: string,
): (near: (key: string) => unknown) => string | undefined {
  const reading = readSize(text);
  if ("fault" in reading) throw new TypeError(`${text} is not a size`);
  return (near) => {
    const other = near("max_message_size");
    return typeof other === "number" ? writeSize(choose(reading.bytes, other)) : undefined;
  };
}

export const LIMIT_KEYS = [
  {
    path: "broker.limits",
    kind: block,
    doc: "[Limits](limits.md) says what a client gets at each.",
  },
  {
    path: "broker.limits.memory",
    kind: size("32MiB"),
    default: { says: "85% of the memory of the machine, or of the broker's cgroup" },
    doc: "The resident memory of the process. Memory also counts as full at 75% of the runtime's " +
      "heap limit.",
  },
  {
    path: "broker.limits.max_message_size",
    kind: size("1", LARGEST_PACKET),
    default: "1MiB",
    doc: "The largest incoming MQTT packet, announced as Maximum Packet Size.",
  },
  {
    path: "broker.limits.max_topic_length",
    kind: count(1, LONGEST_STRING),
    default: "1024",
    doc: "The longest topic of a message or Will, in bytes.",
  },
  {
    path: "broker.limits.max_topic_levels",
    kind: count(1, LONGEST_STRING),
    default: "200",
    doc: "The most levels in a topic or filter.",
  },
  {
    path: "broker.limits.max_client_id_length",
    kind: count(23, LONGEST_STRING),
    default: "256",
    why: "every server must take client ids of 23 bytes",
    doc: "The longest client id, in bytes.",
  },
  {
    path: "broker.limits.max_header_count",
    kind: count(1),
    default: "32",
    doc: "The most User Properties in one message.",
  },
  {
    path: "broker.limits.max_header_bytes",
    kind: size("1", LARGEST_PACKET),
    default: "8KiB",
    doc: "The total size of their names and values.",
  },
  {
    path: "broker.limits.max_connections",
    kind: count(1),
    default: "10000",
    doc: "The most connections of MQTT, AMQP and `broker.http` together. An idle HTTP connection " +
      "makes room for a new client.",
  },
  {
    path: "broker.limits.max_subscriptions",
    kind: count(1),
    default: "10000",
    doc: "The most subscriptions of one client.",
  },
  {
    path: "broker.limits.max_inflight_messages",
    kind: count(1, 65_535, "no limit"),
    default: "none",
    doc: "The most unacknowledged messages to an MQTT 3.1.1 client, which has no Receive Maximum.",
  },
  {
    path: "broker.limits.max_session_expiry",
    kind: seconds("1s", "4294967294s"),
    default: "30d",
    why: "a session whose client never returns has to end",
    doc: "The longest time that a session is kept after its client disconnects.",
  },
  {
    path: "broker.limits.max_keepalive",
    kind: seconds("1s", "65535s", "no ceiling"),
    default: "none",
    why: "MQTT's keep alive ends at 65535 seconds",
    doc: "The longest Keep Alive of an MQTT 5 client.",
  },
  {
    path: "broker.limits.publish_rate",
    kind: count(1),
    doc: "The most messages per second from one client.",
  },
  {
    path: "broker.limits.publish_bytes",
    kind: size("1"),
    doc: "The most bytes per second from one client, on average. A single message may be larger.",
  },
  {
    path: "broker.limits.write_timeout",
    kind: milliseconds("1ms", undefined, "no deadline"),
    default: "5s",
    doc: "How long a client with waiting data may neither read nor acknowledge.",
  },
  {
    path: "broker.limits.slowest_reader",
    kind: size("1", undefined, "no allowance"),
    default: {
      says: "4KiB, or none if write_timeout is below 5s",
      of: (near) => {
        const timeoutMs = near("write_timeout");
        return typeof timeoutMs === "number" && timeoutMs < 5_000 ? "none" : "4KiB";
      },
    },
    doc: "The bytes per second that a healthy client reads. `write_timeout` grows by the time " +
      "that it needs for the data in the socket's buffers.",
  },
  {
    path: "broker.limits.unsubscribe_wait",
    kind: milliseconds("1ms", undefined, "no wait"),
    default: "none",
    doc: "How long an UNSUBSCRIBE waits for each acknowledgement that makes room for more of the " +
      "retained messages and `latest` values that its filters asked for.",
  },
  {
    path: "broker.limits.connect_timeout",
    kind: seconds(),
    default: "10s",
    why: "a socket that never connects must not hold a place",
    doc: "The time for a complete CONNECT, including the TLS and WebSocket handshakes.",
  },
  {
    path: "broker.limits.max_connect_size",
    kind: size("1", LARGEST_PACKET),
    default: {
      says: "100KiB, or max_message_size if that is smaller",
      of: against(Math.min, "100KiB"),
    },
    doc: "The largest CONNECT packet.",
  },
  {
    path: "broker.limits.max_connect_rate",
    kind: count(1, undefined, "no bound"),
    default: "500",
    doc: "The most new connections per second on each listener for clients.",
  },
  {
    path: "broker.limits.session_queue_bytes",
    kind: size("1"),
    default: {
      says: "1MiB, or max_message_size if that is larger",
      of: against(Math.max, "1MiB"),
    },
    why: "what a session is owed has to end somewhere",
    doc: "The queue of a session or shared subscription that is offline or not reading. When it " +
      "is full, the oldest message is dropped.",
  },
  {
    path: "broker.limits.burst_bytes",
    kind: size("0"),
    default: {
      says: "64MiB, or max_message_size if that is larger",
      of: against(Math.max, "64MiB"),
    },
    why: "a reader that is slower than its publishers would fill the memory",
    doc: "Further queue space, shared by all subscribers that are reading but fall behind.",
  },
] as const satisfies readonly Key[];
