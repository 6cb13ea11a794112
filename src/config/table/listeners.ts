/**
 * The configuration keys of the MQTT listeners, and of the listeners of the operations HTTP API.
 */
import { networkFault } from "../values/networks.ts";
import { loginSourcesKey } from "./auth.ts";
import type { Key } from "./key.ts";
import {
  address,
  block,
  file,
  flag,
  listeners,
  optionalBlock,
  path,
  seconds,
  text,
  word,
} from "./kinds.ts";

export const LOOPBACK_HOST = "127.0.0.1";

export const DEFAULT_PORTS = {
  mqtt: { plain: 1883, tls: 8883 },
  ws: { plain: 8083, tls: 8084 },
  amqp: { plain: 5672, tls: 5671 },
  operations: { plain: 9883, tls: 9883 },
  http: { plain: 9884, tls: 9885 },
} as const;

function tcpKeys<Path extends string>(listener: Path, service: keyof typeof DEFAULT_PORTS) {
  const { plain, tls } = DEFAULT_PORTS[service];
  return [
    {
      path: `${listener}.address`,
      field: false,
      kind: address,
      required: true,
      default: {
        says: `${LOOPBACK_HOST}:${plain}${tls === plain ? "" : `, or port ${tls} with TLS`}`,
      },
      doc: "The host and port to listen on. An empty host or `*`, as in `:1883`, means every " +
        "interface. A host name stands for all its addresses, and port 0 for any free port.",
    },
    {
      path: `${listener}.ipv6_only`,
      field: false,
      kind: flag,
      default: { says: "false" },
      doc: "Whether a listener on `[::]` serves only IPv6, and closes connections that arrive " +
        "over IPv4.",
    },
    {
      path: `${listener}.trusted_proxies`,
      field: false,
      kind: { of: "texts", fault: networkFault },
      default: { says: "empty" },
      doc: "The addresses or networks of your load balancers, such as `10.0.0.0/8`. Connections " +
        "from these addresses must begin with a PROXY protocol header (version 1 or 2, before " +
        "any TLS), which tells the broker the client's own address.",
    },
    {
      path: `${listener}.tls`,
      kind: optionalBlock,
      doc: "Enables [TLS](certificates.md).",
    },
    {
      path: `${listener}.tls.cert_file`,
      kind: file,
      required: true,
      doc: "The listener's certificate in PEM format, followed by any intermediate certificates. " +
        "Leave out the root certificate.",
    },
    {
      path: `${listener}.tls.chain_file`,
      kind: file,
      doc: "A PEM file of CA certificates, from which the broker takes the intermediate " +
        "certificates that `cert_file` lacks.",
    },
    {
      path: `${listener}.tls.key_file`,
      kind: file,
      required: true,
      doc: "The private key in PEM format.",
    },
    {
      path: `${listener}.tls.watch`,
      kind: flag,
      default: { says: "false" },
      doc: "Whether the listener takes up a changed `cert_file`, `key_file` and `chain_file` " +
        "within a minute, [without a reload](certificates.md#renew-without-a-reload).",
    },
    {
      path: `${listener}.tls.min_version`,
      kind: word("a TLS version this broker speaks", "1.2", "1.3"),
      default: "1.2",
      doc: "The oldest TLS version that clients may use.",
    },
    {
      path: `${listener}.tls.client_ca_file`,
      kind: file,
      doc: "The CA certificates that verify client certificates (mutual TLS). Without this key, " +
        "the listener asks no client for a certificate.",
    },
    {
      path: `${listener}.tls.crl_file`,
      kind: file,
      doc: "Certificate revocation lists in PEM format. The listener refuses revoked client " +
        "certificates, and a reload disconnects the clients that use them.",
    },
    {
      path: `${listener}.tls.require_crl`,
      kind: flag,
      default: { says: "false" },
      doc: "Whether the listener refuses a client certificate when `crl_file` has no revocation " +
        "list from its issuer, or only an expired list.",
    },
    {
      path: `${listener}.tls.name_from`,
      kind: word("a part of a certificate", "auto", "common_name", "subject"),
      default: { says: "auto" },
      doc: "Which part of a client certificate becomes the user name. `auto` takes the first " +
        "Common Name, or else the first DNS name. `subject` takes the whole subject, such as " +
        "`CN=pump,O=Plant`.",
    },
    {
      path: `${listener}.tls.require_certificate`,
      field: false,
      kind: flag,
      default: {
        says: "true if client_ca_file is set",
        of: (near) => near("client_ca_file") === undefined ? undefined : "true",
      },
      doc: "Whether the TLS handshake fails for a client that has no certificate.",
    },
  ] as const satisfies readonly Key[];
}

function unixKeys<Path extends string>(listener: Path) {
  return [
    {
      path: `${listener}.path`,
      field: "socket",
      kind: { of: "path", abstract: true },
      required: true,
      doc: "The socket's path, or `@name` for an abstract socket.",
    },
    {
      path: `${listener}.mode`,
      kind: { of: "mode" },
      default: "0660",
      doc: "The permissions of the socket file.",
    },
    {
      path: `${listener}.proxy_protocol`,
      kind: flag,
      default: "false",
      doc: "Whether every connection must begin with a PROXY protocol v2 header. Set it if a " +
        "proxy in front of the socket sends that header.",
    },
  ] as const satisfies readonly Key[];
}

function nameKey(listener: string): Key {
  return {
    path: `${listener}.name`,
    field: false,
    kind: { of: "text", fault: nameFault },
    default: { says: "the kind, such as tcp; for broker.http, http or http-unix" },
    doc: "The listener's name in the log and the API. If you list several listeners of one kind, " +
      "give each a name.",
  };
}

function passwordKey(listener: string): Key {
  return {
    path: `${listener}.password_file`,
    field: false,
    kind: file,
    doc: "A password file for this listener alone. The listener uses it instead of the " +
      "`password_file` of `broker.mqtt` or `broker.operations`.",
  };
}

function mqttKeys(listener: string): readonly Key[] {
  return [
    passwordKey(listener),
    loginSourcesKey(listener),
    {
      path: `${listener}.user_from_certificate`,
      field: false,
      kind: flag,
      default: { says: "true" },
      doc: "Whether a client certificate gives the user name. If false, the client must also " +
        "send a name and password.",
    },
    {
      path: `${listener}.allow_anonymous`,
      field: false,
      kind: flag,
      default: {
        says: "false if the listener has its own password file, otherwise as in broker.mqtt",
      },
      doc: "Whether clients may connect to this listener without a user name.",
    },
  ];
}

function connectKeys(listener: string): readonly Key[] {
  return [
    {
      path: `${listener}.client_id_from_user`,
      field: false,
      kind: flag,
      default: { says: "false" },
      doc: "Whether the broker uses each client's user name as its client id, so that no user " +
        "can take over another's session. Anonymous clients are then refused.",
    },
    {
      path: `${listener}.require_client_id`,
      field: false,
      kind: flag,
      default: { says: "false" },
      doc: "Whether an empty client id is refused.",
    },
    {
      path: `${listener}.client_id_prefix`,
      field: false,
      kind: text,
      doc: "The listener refuses every client whose id does not begin with this text.",
    },
    {
      path: `${listener}.protocol_versions`,
      field: false,
      kind: { of: "texts", fault: versionFault },
      default: { says: "all versions" },
      doc: "The MQTT versions that this listener accepts, from `3.1`, `3.1.1` and `5`. A version " +
        "below `broker.mqtt.min_protocol_version` is refused even if it is listed.",
    },
  ];
}

function versionFault(version: string): string | undefined {
  return /^(3\.1|3\.1\.1|5)$/.test(version)
    ? undefined
    : "is no MQTT version; write 3.1, 3.1.1 or 5";
}

/** The name appears in log lines, and in brackets in error messages. */
function nameFault(name: string): string | undefined {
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
    default: { says: `tcp on ${LOOPBACK_HOST}:1883` },
    doc: "The [listeners](#listeners).",
  },
  {
    path: "broker.mqtt.listen.tcp",
    kind: listeners,
    doc: "MQTT over TCP.",
  },
  nameKey("broker.mqtt.listen.tcp"),
  ...tcpKeys("broker.mqtt.listen.tcp", "mqtt"),
  ...mqttKeys("broker.mqtt.listen.tcp"),
  ...connectKeys("broker.mqtt.listen.tcp"),
  {
    path: "broker.mqtt.listen.ws",
    kind: listeners,
    doc: "MQTT over WebSocket.",
  },
  nameKey("broker.mqtt.listen.ws"),
  ...tcpKeys("broker.mqtt.listen.ws", "ws"),
  ...mqttKeys("broker.mqtt.listen.ws"),
  ...connectKeys("broker.mqtt.listen.ws"),
  {
    path: "broker.mqtt.listen.ws.same_origin",
    field: false,
    kind: flag,
    default: { says: "true, unless allowed_origins names a page on the listener's own port" },
    doc: "Whether a web page that was loaded from the listener's own host and port may connect, " +
      "over either `http` or `https`. **With `false` and no `allowed_origins`, the origin is not " +
      "checked, so every web page may connect**.",
  },
  {
    path: "broker.mqtt.listen.ws.allowed_origins",
    field: false,
    kind: { of: "texts", fault: originFault },
    default: { says: "empty" },
    doc: "The origins of the web pages that may connect, as `scheme://host` or " +
      "`scheme://host:port`. List the site that serves your dashboard.",
  },
  {
    path: "broker.mqtt.listen.unix",
    kind: listeners,
    doc: "MQTT on a Unix socket, for programs on this machine.",
  },
  nameKey("broker.mqtt.listen.unix"),
  ...unixKeys("broker.mqtt.listen.unix"),
  ...mqttKeys("broker.mqtt.listen.unix"),
  ...connectKeys("broker.mqtt.listen.unix"),
  {
    path: "broker.operations",
    kind: optionalBlock,
    doc: "Enables the web page, health checks, metrics and the API. They are on without this " +
      "block too, unless `broker.start_link` is false or their port is taken.",
  },
  {
    path: "broker.operations.listen",
    kind: block,
    doc: "The [listeners](#listeners).",
  },
  {
    path: "broker.operations.listen.tcp",
    kind: listeners,
    doc: "The web page and the operations API. The address must be a loopback address unless " +
      "operators have to log in.",
  },
  nameKey("broker.operations.listen.tcp"),
  ...tcpKeys("broker.operations.listen.tcp", "operations"),
  passwordKey("broker.operations.listen.tcp"),
  {
    path: "broker.operations.listen.unix",
    kind: listeners,
    doc: "The web page and the operations API, on a Unix socket.",
  },
  nameKey("broker.operations.listen.unix"),
  ...unixKeys("broker.operations.listen.unix"),
  passwordKey("broker.operations.listen.unix"),
  {
    path: "broker.operations.password_file",
    field: false,
    kind: file,
    doc: "The password file of the operators, who log in to the web page and the API. It applies " +
      "to every operations listener that has no `password_file` of its own.",
  },
  {
    path: "broker.operations.actions",
    kind: flag,
    default: "false",
    doc: "Whether operators may make changes through the web page and the API, such as " +
      "disconnecting a client. `true` requires a `password_file`. Writing `false` does more than " +
      "leaving the key out: it also disables the [link with the " +
      "token](page.md#the-link-with-the-token), and the page shows no topics to the user in " +
      "`SAGUIN_USER`.",
  },
  {
    path: "broker.operations.edits_file",
    field: false,
    kind: path,
    doc: "The [file in which the web page saves](reference/edits-file.md) ingest routes and " +
      "alert rules. The broker must be able to write its folder. Without this key, the page only " +
      "offers lines to copy.",
  },
  {
    path: "broker.operations.min_scrape_interval",
    kind: seconds("60s"),
    default: "60s",
    why: "the metrics are gathered at most once a minute",
    doc: "The shortest time between two collections of the metrics. A request for `/metrics` " +
      "that comes sooner gets the previous values again.",
  },
] as const satisfies readonly Key[];

/** No page has these schemes. Apps have their own, such as `capacitor:` and `tauri:`. */
const NO_PAGE_SCHEME = /^(file|ftp|wss?|mqtts?|amqps?|tcp|ssl):/;

export function originFault(origin: string): string | undefined {
  const remedy = "write scheme://host or scheme://host:port";
  if (origin === "null" || origin.includes("*")) return `is not one page's origin; ${remedy}`;
  if (NO_PAGE_SCHEME.test(origin)) return `is not an origin; ${remedy}`;
  const match = /^[a-z][a-z0-9+.-]*:\/\/(\[[0-9A-Fa-f:.]+\]|[^/?#@:[\]\s]+)(:\d{1,5})?$/.exec(
    origin,
  );
  if (match === null || !URL.canParse(origin)) return `is not an origin; ${remedy}`;
  return undefined;
}

export function amqpListenerKeys(listener: string): readonly Key[] {
  return [nameKey(listener), ...tcpKeys(listener, "amqp"), ...mqttKeys(listener)];
}

export function httpListenerKeys(kind: "tcp" | "unix"): readonly Key[] {
  const listener = `broker.http.listen.${kind}`;
  return [
    nameKey(listener),
    ...kind === "tcp" ? tcpKeys(listener, "http") : unixKeys(listener),
    ...mqttKeys(listener),
  ];
}
