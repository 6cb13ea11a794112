/** The configuration keys of the broker process, and those that apply to all MQTT listeners. */
import type { Key } from "./key.ts";
import { block, file, flag, path, seconds, text, word } from "./kinds.ts";

export const PROCESS_KEYS = [
  {
    path: "broker",
    kind: block,
    doc: "The process, with its listeners, storage and limits.",
  },
  {
    path: "broker.id",
    field: "brokerId",
    kind: text,
    default: "saguin",
    doc: "The broker's name in the log and the metrics.",
  },
  {
    path: "broker.log_level",
    kind: word("a log level", "debug", "info", "warn", "error"),
    default: "info",
    doc: "The lowest severity that is logged.",
  },
  {
    path: "broker.pid_file",
    kind: path,
    doc: "A file for the process id.",
  },
  {
    path: "broker.standby",
    kind: flag,
    default: "false",
    doc: "Whether to wait for another broker on the same storage to stop, and then take over.",
  },
  {
    path: "broker.start_link",
    field: false,
    kind: flag,
    default: { says: "true unless the file is complete" },
    doc: "Whether a start prints the [link with the token](page.md#the-link-with-the-token), and " +
      "opens the page without an `operations` block.",
  },
  {
    path: "broker.mqtt",
    kind: block,
    doc: "MQTT and its logins.",
  },
  {
    path: "broker.mqtt.password_file",
    field: false,
    kind: file,
    doc: "The password file of all listeners without their own.",
  },
  {
    path: "broker.mqtt.allow_anonymous",
    field: false,
    kind: flag,
    default: { says: "true if there is neither a password file nor broker.auth, otherwise false" },
    doc: "Whether clients may connect without a user name.",
  },
  {
    path: "broker.mqtt.acl_file",
    kind: file,
    doc: "The [roles and their users](security.md#permissions). Without it, every client may do " +
      "everything.",
  },
  {
    path: "broker.mqtt.sys_interval",
    kind: seconds("1s", undefined, "no $SYS topics"),
    default: "none",
    doc: "How often mosquitto's `$SYS/broker` topics are updated.",
  },
  {
    path: "broker.mqtt.min_protocol_version",
    field: false,
    kind: word("a protocol version this broker speaks", "3.1", "3.1.1", "5"),
    default: "3.1",
    doc: "The oldest MQTT version that clients may use.",
  },
  {
    path: "broker.mqtt.control_characters",
    kind: word("a way to treat control characters", "allow", "refuse"),
    default: "allow",
    doc: "Whether topics and properties may have control characters. Many clients disconnect on " +
      "them.",
  },
  {
    path: "broker.mqtt.sparkplug",
    kind: block,
    doc: "The [Sparkplug aware server](plant.md#missed-births).",
  },
  {
    path: "broker.mqtt.sparkplug.certificates",
    kind: flag,
    default: "false",
    doc: "Whether the newest NBIRTH and DBIRTH of each sender is retained below " +
      "`$sparkplug/certificates/`.",
  },
  {
    path: "broker.mqtt.sparkplug.request_rebirth",
    kind: flag,
    default: "false",
    doc: "Whether a node is asked for a rebirth when a table gets aliases that are unknown or in " +
      "doubt.",
  },
] as const satisfies readonly Key[];
