/** The configuration keys of the MQTT listeners and the operations listeners. */
import type { Key } from "./key.ts";
import { address, block, file, flag, listeners, optionalBlock, seconds, word } from "./kinds.ts";

/**
 * The address that the broker listens on if no MQTT listener is configured: plain TCP on all
 * interfaces.
 */
export const DEFAULT_MQTT_ADDRESS = ":1883";

function tcpKeys(listener: string): readonly Key[] {
  return [
    {
      path: `${listener}.address`,
      kind: address,
      required: true,
      doc: "Host and port to listen on; an empty host is every interface, port 0 any free port.",
    },
    {
      path: `${listener}.tls`,
      kind: optionalBlock,
      doc: "Encrypts this listener; absent is plaintext.",
    },
    {
      path: `${listener}.tls.cert_file`,
      kind: file,
      required: true,
      doc: "Certificate chain in PEM, the listener's own certificate first, without the root.",
    },
    { path: `${listener}.tls.key_file`, kind: file, required: true, doc: "Private key in PEM." },
    {
      path: `${listener}.tls.min_version`,
      kind: word("a TLS version this broker speaks", "1.2", "1.3"),
      default: "1.2",
      doc: "The oldest TLS version accepted.",
    },
    {
      path: `${listener}.tls.client_ca_file`,
      kind: file,
      doc: "Authorities that sign client certificates; absent, none are asked for.",
    },
    {
      path: `${listener}.tls.crl_file`,
      kind: file,
      doc: "Revocation lists in PEM; a reload ends the connections of the certificates they name.",
    },
    {
      path: `${listener}.tls.require_certificate`,
      kind: flag,
      default: {
        says: "true with client_ca_file",
        of: (near) => near("client_ca_file") === undefined ? undefined : "true",
      },
      doc: "Whether a client without a certificate fails the handshake.",
    },
  ];
}

function unixKeys(listener: string): readonly Key[] {
  return [
    {
      path: `${listener}.path`,
      kind: { of: "path", abstract: true },
      required: true,
      doc: "Socket to listen on: an absolute path, or @name for a socket without a file.",
    },
    {
      path: `${listener}.mode`,
      kind: { of: "mode" },
      default: "0660",
      doc: "Permissions of the socket, octal and in quotes.",
    },
    {
      path: `${listener}.proxy_protocol`,
      kind: flag,
      default: "false",
      doc: "Whether every connection must begin with a PROXY protocol v2 header.",
    },
  ];
}

function nameKey(listener: string): Key {
  return {
    path: `${listener}.name`,
    kind: { of: "text", fault: nameFault },
    default: { says: "the kind of listener" },
    doc: "Listener id in logs and routes; needed as soon as there are two listeners of a kind.",
  };
}

function passwordKey(listener: string, doc: string): Key {
  return { path: `${listener}.password_file`, kind: file, doc };
}

function mqttKeys(listener: string): readonly Key[] {
  return [
    passwordKey(listener, "This listener's own users, in place of broker.mqtt.password_file."),
    {
      path: `${listener}.user_from_certificate`,
      kind: flag,
      default: { says: "true" },
      doc:
        "Whether a client certificate names the user; with false, name and password are asked too.",
    },
    {
      path: `${listener}.allow_anonymous`,
      kind: flag,
      default: { says: "false with a password file of its own, otherwise broker.mqtt's" },
      doc: "Whether this listener admits clients that offer no user name.",
    },
  ];
}

const OPERATOR_FILE = "Operators of this listener, in place of broker.operations.password_file.";

/**
 * Returns an error message if a listener name is invalid. The name appears in log lines, and in
 * brackets in error messages.
 */
export function nameFault(name: string): string | undefined {
  if (name.length > 128) return "is longer than 128 characters; write a shorter name";
  // deno-lint-ignore no-control-regex
  if (/[\x00-\x1f\x7f-\x9f[\]]/.test(name)) {
    return "holds a bracket or a control character; write a name without them";
  }
  return undefined;
}

export const LISTENER_KEYS = [
  {
    path: "broker.mqtt.listen",
    kind: block,
    default: { says: `tcp on ${DEFAULT_MQTT_ADDRESS} when no listener is written` },
    doc: "Every MQTT listener, by kind.",
  },
  {
    path: "broker.mqtt.listen.tcp",
    kind: listeners,
    doc: "MQTT over TCP: one mapping, or a list with a name each.",
  },
  nameKey("broker.mqtt.listen.tcp"),
  ...tcpKeys("broker.mqtt.listen.tcp"),
  ...mqttKeys("broker.mqtt.listen.tcp"),
  {
    path: "broker.mqtt.listen.ws",
    kind: listeners,
    doc: "MQTT over WebSocket: one mapping, or a list with a name each.",
  },
  nameKey("broker.mqtt.listen.ws"),
  ...tcpKeys("broker.mqtt.listen.ws"),
  ...mqttKeys("broker.mqtt.listen.ws"),
  {
    path: "broker.mqtt.listen.ws.same_origin",
    kind: flag,
    default: { says: "true, unless allowed_origins names a page on the listener's own port" },
    doc:
      "Whether pages of the request's own host and port may connect; false without allowed_origins lets every page in.",
  },
  {
    path: "broker.mqtt.listen.ws.allowed_origins",
    kind: { of: "texts", fault: originFault },
    default: { says: "empty" },
    doc: "Pages that may connect, as scheme://host or scheme://host:port.",
  },
  {
    path: "broker.mqtt.listen.unix",
    kind: listeners,
    doc: "MQTT over a Unix socket: one mapping, or a list with a name each.",
  },
  nameKey("broker.mqtt.listen.unix"),
  ...unixKeys("broker.mqtt.listen.unix"),
  ...mqttKeys("broker.mqtt.listen.unix"),
  {
    path: "broker.operations",
    kind: optionalBlock,
    doc: "HTTP for health, metrics and routes; absent, nothing listens.",
  },
  { path: "broker.operations.listen", kind: block, doc: "Every operations listener, by kind." },
  {
    path: "broker.operations.listen.tcp",
    kind: listeners,
    doc: "Operations over TCP; loopback unless the listener authenticates.",
  },
  nameKey("broker.operations.listen.tcp"),
  ...tcpKeys("broker.operations.listen.tcp"),
  passwordKey("broker.operations.listen.tcp", OPERATOR_FILE),
  {
    path: "broker.operations.listen.unix",
    kind: listeners,
    doc: "Operations over a Unix socket.",
  },
  nameKey("broker.operations.listen.unix"),
  ...unixKeys("broker.operations.listen.unix"),
  passwordKey("broker.operations.listen.unix", OPERATOR_FILE),
  {
    path: "broker.operations.password_file",
    field: false,
    kind: file,
    doc: "Operators of every operations listener that names no file of its own.",
  },
  {
    path: "broker.operations.actions",
    kind: flag,
    default: "false",
    doc: "Whether operators may change things through the listener; needs a password_file.",
  },
  {
    path: "broker.operations.min_scrape_interval",
    kind: seconds("60s"),
    default: "60s",
    why: "the metrics are gathered at most once a minute",
    doc: "A scrape sooner than this after the last one is answered with the last result.",
  },
] as const satisfies readonly Key[];

/** Returns an error message unless the origin has exactly the form `scheme://host[:port]`. */
export function originFault(origin: string): string | undefined {
  const remedy = "write scheme://host or scheme://host:port";
  if (origin === "null" || origin.includes("*")) return `is not one page's origin; ${remedy}`;
  const match = /^https?:\/\/(\[[0-9A-Fa-f:.]+\]|[^/?#@:[\]\s]+)(:\d{1,5})?$/.exec(origin);
  if (match === null || !URL.canParse(origin)) return `is not an origin; ${remedy}`;
  return undefined;
}

/** Returns the keys of an AMQP listener, which are the same as those of an MQTT TCP listener. */
export function amqpListenerKeys(listener: string): readonly Key[] {
  return [nameKey(listener), ...tcpKeys(listener), ...mqttKeys(listener)];
}
