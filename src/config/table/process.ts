/** The configuration keys of the broker process, and those that apply to all MQTT listeners. */
import type { Key } from "./key.ts";
import { block, file, flag, path, seconds, text, word } from "./kinds.ts";

export const PROCESS_KEYS = [
  { path: "broker", kind: block, doc: "The process, its listeners, its stores and its limits." },
  {
    path: "broker.id",
    field: "brokerId",
    kind: text,
    required: true,
    doc: "Name of this broker in every log line and in the metrics; it is never generated.",
  },
  {
    path: "broker.log_level",
    kind: word("a log level", "debug", "info", "warn", "error"),
    default: "info",
    doc: "The least important level that is still logged.",
  },
  {
    path: "broker.pid_file",
    kind: path,
    doc: "File that holds the process id while the broker runs.",
  },
  {
    path: "broker.standby",
    kind: flag,
    default: "false",
    doc:
      "Whether the broker waits while another one holds its storage, and takes over when that one is gone.",
  },
  { path: "broker.mqtt", kind: block, doc: "MQTT listeners and what holds for all of them." },
  {
    path: "broker.mqtt.password_file",
    field: false,
    kind: file,
    doc: "Users of every listener that names no password file of its own.",
  },
  {
    path: "broker.mqtt.allow_anonymous",
    field: false,
    kind: flag,
    default: { says: "true without a password file in force, false with one" },
    doc: "Whether a client that offers no user name is admitted.",
  },
  {
    path: "broker.mqtt.acl_file",
    kind: file,
    doc: "Roles and users; without it every admitted client may do everything.",
  },
  {
    path: "broker.mqtt.sys_interval",
    kind: seconds("1s", undefined, "no $SYS topics"),
    default: "none",
    doc: "How often the topics under $SYS/broker that dashboards know from mosquitto are renewed.",
  },
  {
    path: "broker.mqtt.min_protocol_version",
    field: false,
    kind: word("a protocol version this broker speaks", "3.1", "3.1.1", "5"),
    default: "3.1",
    doc: "The oldest MQTT version that may connect.",
  },
] as const satisfies readonly Key[];
