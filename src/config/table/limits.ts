/** The configuration keys of `broker.limits`, which limit the resources that clients can use. */
import type { Key } from "./key.ts";
import { block, count, milliseconds, seconds, size } from "./kinds.ts";
import { readSize, writeSize } from "../units.ts";

/**
 * The highest packet size limit. It is about the largest size that MQTT's four length bytes can
 * encode.
 */
const LARGEST_PACKET = "256MiB";
/** The maximum length of an MQTT string, in bytes. */
const LONGEST_STRING = 65_535;

/**
 * Returns a function that computes a default size. `choose` picks between the size `text` and
 * `max_message_size`.
 */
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
  { path: "broker.limits", kind: block, doc: "Bounds on what clients may ask for." },
  {
    path: "broker.limits.max_message_size",
    kind: size("1", LARGEST_PACKET),
    default: "1MiB",
    doc: "Largest MQTT packet that is read, announced as Maximum Packet Size.",
  },
  {
    path: "broker.limits.max_topic_length",
    kind: count(1, LONGEST_STRING),
    default: "1024",
    doc: "Longest topic of a publish or a Will, in bytes.",
  },
  {
    path: "broker.limits.max_topic_levels",
    kind: count(1, LONGEST_STRING),
    default: "200",
    doc: "Most levels of a topic or a filter.",
  },
  {
    path: "broker.limits.max_client_id_length",
    kind: count(23, LONGEST_STRING),
    default: "256",
    why: "every server must take client ids of 23 bytes",
    doc: "Longest client id, in bytes.",
  },
  {
    path: "broker.limits.max_header_count",
    kind: count(1),
    default: "32",
    doc: "Most User Properties of one publish.",
  },
  {
    path: "broker.limits.max_header_bytes",
    kind: size("1", LARGEST_PACKET),
    default: "8KiB",
    doc: "Most bytes of the names and values of a publish's User Properties together.",
  },
  {
    path: "broker.limits.max_connections",
    kind: count(1),
    default: "10000",
    doc: "Most connections over all MQTT listeners together.",
  },
  {
    path: "broker.limits.max_subscriptions",
    kind: count(1),
    default: "10000",
    doc: "Most filters of one client.",
  },
  {
    path: "broker.limits.max_session_expiry",
    kind: seconds("1s", "4294967294s"),
    default: "30d",
    why: "a session whose client never returns has to end",
    doc: "Longest that a session outlives its connection; a longer request is shortened.",
  },
  {
    path: "broker.limits.max_keepalive",
    kind: seconds("1s", "65535s", "no ceiling"),
    default: "none",
    why: "MQTT's keep alive ends at 65535 seconds",
    doc: "Longest Keep Alive; a client that asks for more is told this one.",
  },
  {
    path: "broker.limits.publish_rate",
    kind: count(1),
    doc: "Publishes a second of one client, above which it is read more slowly; absent, unbounded.",
  },
  {
    path: "broker.limits.publish_bytes",
    kind: size("1"),
    doc:
      "Published bytes a second of one client, above which it is read more slowly; absent, unbounded.",
  },
  {
    path: "broker.limits.write_timeout",
    kind: milliseconds("1ms", undefined, "no deadline"),
    default: "5s",
    doc: "A client that takes no bytes and acknowledges nothing for this long is disconnected.",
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
    doc:
      "Bytes a second at which a client may empty the system's socket buffers, where the broker " +
      "sees no progress, before write_timeout begins.",
  },
  {
    path: "broker.limits.connect_timeout",
    kind: seconds(),
    default: "10s",
    why: "a socket that never connects must not hold a place",
    doc: "Time from accept to a whole CONNECT, TLS and the HTTP request included.",
  },
  {
    path: "broker.limits.max_connect_size",
    kind: size("1", LARGEST_PACKET),
    default: {
      says: "100KiB, or max_message_size if that is smaller",
      of: against(Math.min, "100KiB"),
    },
    doc: "Largest CONNECT packet.",
  },
  {
    path: "broker.limits.max_connect_rate",
    kind: count(1, undefined, "no bound"),
    default: "500",
    doc: "Connections a second at one MQTT listener; more wait to be accepted.",
  },
  {
    path: "broker.limits.session_queue_bytes",
    kind: size("1"),
    default: {
      says: "1MiB, or max_message_size if that is larger",
      of: against(Math.max, "1MiB"),
    },
    why: "what a session is owed has to end somewhere",
    doc:
      "Most that waits for a session or shared group that is away or does not read; the oldest message is dropped first.",
  },
  {
    path: "broker.limits.burst_bytes",
    kind: size("0"),
    default: {
      says: "64MiB, or max_message_size if that is larger",
      of: against(Math.max, "64MiB"),
    },
    why: "a reader that is slower than its publishers would fill the memory",
    doc: "Most that waits above session_queue_bytes for all subscribers that read, together.",
  },
] as const satisfies readonly Key[];
