/** The configuration keys of `broker.http`, the HTTP listeners for applications. */
import type { Key } from "./key.ts";
import { block, listeners, optionalBlock } from "./kinds.ts";
import { httpListenerKeys, originFault } from "./listeners.ts";

/** The names of HTTP listeners that have none written. They differ from those of MQTT listeners. */
export const HTTP_LISTENER_NAMES = { tcp: "http", unix: "http-unix" } as const;

export const HTTP_KEYS = [
  {
    path: "broker.http",
    kind: optionalBlock,
    doc: "Enables [HTTP for applications](http.md), which publish and read as MQTT users. " +
      "Without an `http` block, the broker does not listen for them.",
  },
  {
    path: "broker.http.listen",
    kind: block,
    doc: "The HTTP listeners for applications, grouped by kind: `tcp` or `unix`.",
  },
  {
    path: "broker.http.listen.tcp",
    kind: listeners,
    doc: "The listeners for HTTP over TCP. Add `tls` for HTTPS.",
  },
  ...httpListenerKeys("tcp", HTTP_LISTENER_NAMES.tcp),
  {
    path: "broker.http.listen.unix",
    kind: listeners,
    doc: "The listeners for HTTP over a Unix socket.",
  },
  ...httpListenerKeys("unix", HTTP_LISTENER_NAMES.unix),
  {
    path: "broker.http.allowed_origins",
    field: false,
    kind: { of: "texts", fault: originFault },
    default: { says: "empty" },
    doc: "The origins of the web pages that may send requests, as `scheme://host` or " +
      "`scheme://host:port`. Pages of all other origins are refused.",
  },
  {
    path: "broker.http.allowed_hosts",
    field: false,
    kind: { of: "texts", fault: hostFault },
    default: { says: "empty" },
    doc: "The host names under which anonymous callers may reach a listener without TLS. An IP " +
      "address and `localhost` need no entry.",
  },
] as const satisfies readonly Key[];

function hostFault(host: string): string | undefined {
  return /^[\w.-]+$/.test(host) ? undefined : "is no host name; write it without scheme and port";
}
