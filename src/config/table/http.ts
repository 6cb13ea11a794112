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
    doc: "Enables [HTTP for applications](http.md).",
  },
  {
    path: "broker.http.listen",
    kind: block,
    doc: "The [listeners](#listeners).",
  },
  {
    path: "broker.http.listen.tcp",
    kind: listeners,
    doc: "[HTTP for applications](http.md) that publish and read without an MQTT client.",
  },
  ...httpListenerKeys("tcp"),
  {
    path: "broker.http.listen.unix",
    kind: listeners,
    doc: "[HTTP for applications](http.md), on a Unix socket.",
  },
  ...httpListenerKeys("unix"),
  {
    path: "broker.http.allowed_origins",
    field: false,
    kind: { of: "texts", fault: originFault },
    default: { says: "empty" },
    doc: "The origins of the web pages that may send requests to the HTTP listeners, as " +
      "`scheme://host` or `scheme://host:port`.",
  },
  {
    path: "broker.http.allowed_hosts",
    field: false,
    kind: { of: "texts", fault: hostFault },
    default: { says: "empty" },
    doc: "The host names that anonymous callers may use in the URL of an HTTP listener without " +
      "TLS. Requests for other names are refused, so list the broker's DNS name here. IP " +
      "addresses and `localhost` always work.",
  },
] as const satisfies readonly Key[];

function hostFault(host: string): string | undefined {
  return /^[\w.-]+$/.test(host) ? undefined : "is no host name; write it without scheme and port";
}
