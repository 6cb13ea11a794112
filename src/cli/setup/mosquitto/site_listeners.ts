/**
 * The MQTT listeners of a site that comes from mosquitto. One that the site adds is a copy of one of
 * mosquitto's, so that the converter gives it the same logins and rights.
 */
import { basename } from "node:path/posix";
import { type Address, clash, isLoopback, parseAddress } from "../../../config/values/address.ts";
import type { Installation, Section } from "../../../mosquitto/installation.ts";
import { Listeners, type MosquittoListener } from "../../../mosquitto/listeners.ts";
import { freeName, type MosquittoImport } from "../../../mosquitto/move.ts";

const TLS_PORT = 8883;

/** The service may make sockets only here. */
const RUNTIME_FOLDER = "/run/saguin";

export class SiteListeners {
  readonly converted: readonly MosquittoListener[];
  readonly all: MosquittoListener[];
  /** True if the site gets the run-time users of the page. */
  readonly takeUsers: boolean;
  readonly concerns: string[] = [];
  readonly notes: string[] = [];
  readonly #taken: Set<number>;

  constructor(
    private readonly installation: Installation,
    private readonly move: MosquittoImport,
    { busyPorts, tls }: { readonly busyPorts: readonly number[]; readonly tls: boolean },
  ) {
    this.converted = new Listeners(installation, move).all;
    this.all = [...this.converted];
    // The clients of a listener that is left out go on calling its port.
    this.#taken = new Set([...busyPorts, ...installation.listeners.map(portOf)]);
    this.takeUsers = this.#addUsers();
    this.#moveSockets();
    this.converted.forEach((listener) => this.#addIpv6Loopback(listener));
    const obstacle = this.#addTls(tls);
    if (obstacle !== undefined) {
      const byHand = tls && this.#facing.length > 0
        ? ` For TLS, copy a listener in ${move.directory}/saguin.yaml, and its entry in acl.yaml if ` +
          "it has one. Give the copy its own name, a free port and " +
          `"tls: {cert_file: mqtt.pem, key_file: mqtt.key}", and restart saguin.`
        : "";
      this.notes.push(`Port ${TLS_PORT} is not added, because ${obstacle}.${byHand}`);
    }
    const open = this.all.filter(({ keys }) => keys.allow_anonymous).map(placeOf);
    if (open.length > 0) {
      this.notes.push(
        `As with mosquitto, anonymous clients get in without a password at ${open.join(", ")}.`,
      );
    }
  }

  freePort(wanted: number): number {
    let port = wanted;
    while (this.#taken.has(port)) port++;
    return port;
  }

  /**
   * A listener without a password file admits a client whatever name it sends. With a source of
   * logins it would check that name, so it gets none.
   */
  #addUsers(): boolean {
    const { all, notes } = this;
    // Dynamic security becomes the run-time users.
    if (all.some(({ plugin }) => plugin?.source?.name === "users")) return false;
    const checking = all.filter(({ keys }) => keys.password_file !== undefined);
    if (all.some(({ plugin }) => plugin !== undefined)) {
      notes.push("The page has no Users, because its names would outrank those of the plugin.");
      return false;
    }
    if (checking.length === 0) {
      notes.push("The page has no Users, because no listener checks passwords.");
      return false;
    }
    for (const listener of all) if (!checking.includes(listener)) listener.keys.login_sources = [];
    if (new Set(checking.map(({ keys }) => keys.password_file)).size > 1) {
      notes.push(
        `A user that you add on the page can log in at each of ${
          checking.map(placeOf).join(", ")
        }.`,
      );
    }
    return true;
  }

  #moveSockets(): void {
    const taken = new Set(["ready", "cgroup"]);
    for (const { keys } of this.all.filter(({ kind }) => kind === "unix")) {
      const name = freeName(basename(String(keys.path)), taken);
      taken.add(name);
      this.concerns.push(
        `The socket ${keys.path} becomes ${RUNTIME_FOLDER}/${name}, which only root and the group ` +
          "saguin can open. Give its clients that path.",
      );
      keys.path = `${RUNTIME_FOLDER}/${name}`;
    }
  }

  /** mosquitto listens on both addresses of `localhost`, and some clients try only the first. */
  #addIpv6Loopback(listener: MosquittoListener): void {
    const address = addressOf(listener);
    if (address === undefined || listener.section.get("socket_domain")) return;
    if (address.host !== "localhost" && !this.installation.localOnly) return;
    if (!Deno.networkInterfaces().some(({ address }) => address === "::1")) return;
    const both = [`127.0.0.1:${address.port}`, `[::1]:${address.port}`];
    const others = this.all.filter((it) => it !== listener).flatMap((it) => addressOf(it) ?? []);
    if (others.some((other) => both.some((text) => clash(other, parseAddress(text))))) return;
    listener.keys.address = both[0];
    this.#addCopy(listener, `${listener.name}-ipv6`, { address: both[1] });
  }

  get #facing(): MosquittoListener[] {
    return this.converted.filter((it) => addressOf(it) && !isLoopback(addressOf(it)!));
  }

  /** Returns why the site gets no such listener, unless mosquitto had TLS. */
  #addTls(hasCertificate: boolean): string | undefined {
    const isEncrypted = (section: Section) => section.get("certfile") ?? section.get("psk_hint");
    if (this.installation.listeners.some(isEncrypted)) return undefined;
    const facing = this.#facing;
    if (facing.length === 0) return "no listener faces the network";
    if (facing.length > 1) return "several listeners face the network";
    if (this.move.notes.some((note) => /listeners? (is|are) left out/.test(note))) {
      return "a listener of mosquitto is left out";
    }
    if (this.#taken.has(TLS_PORT)) return "it is in use";
    if (!hasCertificate) return "there is no certificate";
    const [model] = facing;
    this.#addCopy({ ...model, kind: "tcp" }, "tls", {
      address: addressOf(model)!.text.replace(/\d+$/, String(TLS_PORT)),
      tls: { cert_file: "mqtt.pem", key_file: "mqtt.key" },
      same_origin: undefined,
      allowed_origins: undefined,
    });
    this.notes.push(
      `Port ${TLS_PORT} is new. It has TLS, and the logins and rights of ${placeOf(model)}.`,
    );
  }

  #addCopy(model: MosquittoListener, name: string, keys: Record<string, unknown>): void {
    model.keys.name = model.name;
    this.all.push({ ...model, name, keys: { ...model.keys, name, ...keys } });
  }
}

function portOf(section: Section): number {
  return section.head.key === "listener"
    ? parseInt(section.head.value)
    : section.number("port") ?? 1883;
}

function addressOf({ kind, keys }: MosquittoListener): Address | undefined {
  return kind === "unix" ? undefined : parseAddress(String(keys.address));
}

function placeOf({ keys }: MosquittoListener): string {
  return String(keys.address ?? keys.path).replace(/^:/, "port ");
}
