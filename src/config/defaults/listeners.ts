/**
 * Fills in the listeners that a configuration leaves out. The variables `SAGUIN_BIND` and
 * `SAGUIN_*_PORT` choose their addresses, and the flag `--port` changes the MQTT port.
 */
import { addressFault, isLoopback, parseAddress } from "../values/address.ts";
import type { MapNode } from "../yaml/document.ts";
import { fill, lookUp, mappings, outsideFile, put, scalar, section, textAt } from "./draft.ts";
import type { Findings, Place } from "../yaml/finding.ts";
import type { Overrides } from "./overrides.ts";
import { DEFAULT_PORTS, LOOPBACK_HOST } from "../table/listeners.ts";
import { LOGIN_SOURCES } from "../table/auth.ts";

type Service = "mqtt" | "amqp" | "http" | "operations";

const SERVICES: readonly Service[] = ["mqtt", "amqp", "http", "operations"];

export const PORT_VARIABLES = {
  mqtt: "SAGUIN_MQTT_PORT",
  amqp: "SAGUIN_AMQP_PORT",
  operations: "SAGUIN_HTTP_PORT",
} as const;

/** `broker.http` has no variable for its port. `SAGUIN_HTTP_PORT` belongs to operations. */
function portVariable(service: Service) {
  return service === "http" ? undefined : PORT_VARIABLES[service];
}

/** Returns true if the file or a variable asks for the page, which then must get its port. */
export function namesPage(root: MapNode, { variables }: Overrides): boolean {
  return lookUp(root, "broker", "operations") !== undefined ||
    PORT_VARIABLES.operations in variables;
}

/**
 * Returns true if the broker serves the page although nothing names it. It does not after
 * `start_link: false`, or if another listener of the file has the page's port.
 */
export function hasDefaultPage(root: MapNode, { variables, port }: Overrides): boolean {
  if (/^false$/i.test(textAt(root, "broker", "start_link") ?? "")) return false;
  const written = SERVICES.flatMap((service) =>
    ["tcp", "ws"].flatMap((kind) => mappings(lookUp(root, "broker", service, "listen", kind)))
  ).map((listener) => textAt(listener, "address")?.split(":").at(-1));
  return ![...written, port, variables.SAGUIN_MQTT_PORT, variables.SAGUIN_AMQP_PORT]
    .some((taken) => Number(taken) === DEFAULT_PORTS.operations.plain);
}

export class DefaultListeners {
  constructor(
    private readonly root: MapNode,
    private readonly overrides: Overrides,
    private readonly findings: Findings,
  ) {}

  apply(): void {
    for (const service of SERVICES) {
      if (this.#needsListener(service)) section(this.root, "broker", service, "listen", "tcp");
      const listen = lookUp(this.root, "broker", service, "listen");
      if (listen?.form !== "map") continue;
      for (const kind of service === "mqtt" ? ["tcp", "ws"] as const : ["tcp"] as const) {
        if (lookUp(listen, kind)?.form === "empty") section(listen, kind);
        for (const listener of mappings(lookUp(listen, kind))) {
          if (lookUp(listener, "address") === undefined) this.#fillAddress(service, kind, listener);
        }
      }
    }
    if (this.overrides.port !== undefined) this.#changePort(this.overrides.port);
  }

  #needsListener(service: Service): boolean {
    const { variables, port } = this.overrides;
    const block = lookUp(this.root, "broker", service);
    const listen = lookUp(block, "listen");
    const variable = portVariable(service);
    const asked = (variable && variables[variable]) !== undefined ||
      (service === "mqtt" && port !== undefined);
    if (listen?.form === "map" && listen.entries.length > 0) {
      return asked && lookUp(listen, "tcp") === undefined;
    }
    return asked || service === "mqtt" || block !== undefined ||
      (service === "operations" && hasDefaultPage(this.root, this.overrides));
  }

  #fillAddress(service: Service, kind: "tcp" | "ws", listener: MapNode): void {
    const secure = lookUp(listener, "tls") !== undefined;
    const variable = portVariable(service);
    // The variable gives the port of a TLS listener only if there is no plain listener.
    const given =
      variable !== undefined && kind === "tcp" && listener === this.#mainListener(service)
        ? this.overrides.variables[variable]
        : undefined;
    const port = given === undefined
      ? DEFAULT_PORTS[kind === "ws" ? kind : service][secure ? "tls" : "plain"]
      : this.#checkedPort(given, variable!);
    const place = given === undefined ? listener.place : outsideFile(variable!);
    fill(listener, "address", `${this.#host(service, listener)}:${port}`, place);
  }

  #mainListener(service: Service): MapNode | undefined {
    const all = mappings(lookUp(this.root, "broker", service, "listen", "tcp"));
    return all.find((listener) => lookUp(listener, "tls") === undefined) ?? all[0];
  }

  /** An empty result means all interfaces. */
  #host(service: Service, listener: MapNode): string {
    const bind = this.overrides.variables.SAGUIN_BIND;
    if (bind === undefined) return LOOPBACK_HOST;
    const host = bind === "*" ? "" : /^[^[].*:|^:/.test(bind) ? `[${bind}]` : bind;
    if (addressFault(`${host}:0`) !== undefined) {
      this.#refuseBind("is no address; write one without a port, or * for all interfaces");
      return LOOPBACK_HOST;
    }
    if (isLoopback(parseAddress(`${host}:0`))) return host;
    if (this.#hasLogin(service, listener)) return host;
    if (service === "operations") return LOOPBACK_HOST;
    const anonymous = lookUp(listener, "allow_anonymous") ??
      lookUp(this.root, "broker", "mqtt", "allow_anonymous");
    // An AMQP listener does not inherit this key.
    if (service === "amqp" && anonymous !== undefined) put(listener, "allow_anonymous", anonymous);
    return host;
  }

  #hasLogin(service: Service, listener: MapNode): boolean {
    const shared = lookUp(this.root, "broker", service === "operations" ? service : "mqtt");
    if (lookUp(listener, "password_file") ?? lookUp(shared, "password_file")) return true;
    if (service !== "operations" && this.#hasLoginSource(listener)) return true;
    return lookUp(listener, "tls", "client_ca_file") !== undefined &&
      textAt(listener, "tls", "require_certificate")?.toLowerCase() !== "false";
  }

  #hasLoginSource(listener: MapNode): boolean {
    const chosen = lookUp(listener, "login_sources");
    if (chosen?.form === "empty" || chosen?.form === "list" && !chosen.items.length) return false;
    return LOGIN_SOURCES.some((name) => lookUp(this.root, "broker", "auth", name) !== undefined);
  }

  #refuseBind(says: string): void {
    if (this.findings.all.some(({ place }) => place.file === "SAGUIN_BIND")) return;
    const { SAGUIN_BIND } = this.overrides.variables;
    this.findings.add(outsideFile("SAGUIN_BIND"), undefined, says, SAGUIN_BIND);
  }

  #changePort(given: string): void {
    const listener = this.#mainListener("mqtt");
    const address = textAt(listener, "address");
    if (listener === undefined || !address?.includes(":")) return;
    const host = address.slice(0, address.lastIndexOf(":"));
    const place: Place = outsideFile("--port");
    put(listener, "address", scalar(`${host}:${this.#checkedPort(given, "--port")}`, place));
  }

  #checkedPort(text: string, source: string): number {
    if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text);
    const says = "is no port; write a whole number from 0 to 65535";
    this.findings.add(outsideFile(source), undefined, says, text);
    return 0;
  }
}
