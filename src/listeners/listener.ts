import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { Address, TlsConfiguration } from "../config/configuration.ts";
import { errorText, type Log } from "../platform/log/log.ts";
import { addressesOf } from "../platform/net/lookup.ts";
import { pendingReload } from "../platform/pending_reload.ts";
import type { ConnectRate } from "./admission.ts";
import { ConnLink } from "./conn_link.ts";
import {
  type AcceptedSocket,
  type Layer,
  proxyLayer,
  tlsLayer,
  trustedProxyLayer,
} from "./layers.ts";
import {
  type PairTexts,
  readTlsFiles,
  type TlsMaterial,
  type TlsStatus,
  withPair,
} from "./tls/files.ts";
import { TlsTerminator } from "./tls/terminator.ts";
import { CannotListen } from "./cannot_listen.ts";
import { UnixSocket } from "./unix_socket.ts";
import type { ClientTrust } from "./tls/client_trust.ts";

/** Sized for a fleet that reconnects all at once. Linux caps it at `net.core.somaxconn`. */
const BACKLOG = 16_384;

/**
 * The minimum pause in accepting connections when `limits.max_connect_rate` is exceeded. The pause
 * makes the listener accept waiting clients in batches, at the same average rate. The clients of a
 * batch can share database reads and commits.
 */
const SHORTEST_WAIT_MS = 100;

/** The pause after a failed accept, for example when the process is out of file descriptors. */
const EXHAUSTED_MS = 100;

const PEER_GONE = [
  Deno.errors.NotConnected,
  Deno.errors.ConnectionReset,
  Deno.errors.ConnectionAborted,
];

export type ListenerConfiguration = PortConfiguration | SocketConfiguration;

interface Named {
  readonly name: string;
  /** The listener's configuration path for error messages, such as `broker.mqtt.listen.tcp`. */
  readonly path: string;
}

interface PortConfiguration extends Named {
  readonly kind: "tcp" | "ws";
  readonly address: Address;
  readonly tls: TlsConfiguration | undefined;
}

interface SocketConfiguration extends Named {
  readonly kind: "unix";
  /** The socket's absolute path, or `@name` for an abstract socket. */
  readonly socket: string;
  readonly mode: number;
  readonly proxyProtocol: boolean;
}

/** The settings of one listener that a reload has read but not applied yet. */
export interface Renewal {
  /** When the certificate expires. Undefined for a listener without TLS. */
  readonly expires: Date | undefined;
  /**
   * Applies the new settings to future connections and leaves open connections unchanged. It cannot
   * fail.
   */
  apply(): void;
}

/**
 * Accepts connections on one configured address, for any protocol. A host name can stand for
 * several IP addresses. The caller owns the accepted connections.
 *
 * Call the constructor, `bind`, `accept`, `close` and `release`, in that order. The constructor and
 * `bind` run before the broker opens its storage. A bad certificate or a port in use therefore
 * leaves the storage untouched. Calling `close` before `accept` undoes `bind` completely.
 */
export class Listener {
  /** The handshakes that each new connection runs: the PROXY header, then TLS. */
  readonly layers: readonly Layer[];
  readonly #terminator: TlsTerminator | undefined;
  #listener: Deno.Listener | undefined;
  /** The IP addresses of the configured host name that have not been bound yet. */
  #unbound: string[] = [];
  /** The further sockets of a host name that has several IP addresses. */
  readonly #further: Deno.Listener[] = [];
  #material: TlsMaterial | undefined;
  #socket: UnixSocket | undefined;
  #closed = false;
  #accepting: Promise<unknown> | undefined;

  /** @throws Error if a TLS file cannot be used; it names the listener, the key and the file */
  constructor(readonly configuration: ListenerConfiguration) {
    const layers: Layer[] = [];
    if (configuration.kind === "unix") {
      if (configuration.proxyProtocol) layers.push(proxyLayer);
    } else if (configuration.address.trustedProxies !== undefined) {
      layers.push(trustedProxyLayer(configuration.address.trustedProxies));
    }
    if (configuration.kind !== "unix" && configuration.tls !== undefined) {
      const { tls, path } = configuration;
      const material = this.#material = readTlsFiles(tls, path);
      this.#terminator = new TlsTerminator(tls, material);
      layers.push(tlsLayer(this.#terminator));
    }
    this.layers = layers;
  }

  /** Call it before `bind`. */
  async lookUp(): Promise<void> {
    if (this.configuration.kind === "unix") return;
    const { host } = this.configuration.address;
    if (/^[\d.]*$|:/.test(host)) return;
    // If the name is unknown, `bind` looks it up again and reports the error.
    this.#unbound = [...await addressesOf(host).catch(() => [])];
  }

  /** @throws Error that names the listener and its address */
  bind(): void {
    const { configuration } = this;
    const where = configuration.kind === "unix" ? configuration.socket : configuration.address.text;
    try {
      if (configuration.kind === "unix") {
        this.#socket = UnixSocket.bind(configuration.socket, configuration.mode);
        this.#listener = this.#socket.listener;
      } else this.#listener = this.#bindFirst(configuration.address);
    } catch (error) {
      throw new CannotListen(configuration, where, error);
    }
  }

  /** Listens on the first IP address of the host name that belongs to this machine. */
  #bindFirst(address: Address): Deno.Listener {
    for (const [i, host] of this.#unbound.entries()) {
      try {
        const listener = listen({ ...address, host });
        this.#unbound.splice(i, 1);
        return listener;
      } catch (error) {
        if (error instanceof Deno.errors.AddrInUse || i === this.#unbound.length - 1) throw error;
      }
    }
    return listen(address);
  }

  /**
   * Binds the other IP addresses of the configured host name; `bind` binds only the first one. Does
   * nothing before `bind`. Call it only after all listeners have called `bind`. Otherwise it could
   * take an address that another listener is configured to use.
   */
  bindFurther(log: Log): void {
    if (this.#listener === undefined) return;
    const { port } = this.#listener.addr as Deno.NetAddr;
    for (const hostname of this.#unbound.splice(0)) {
      const fields = { listener: this.configuration.name, address: hostPort({ hostname, port }) };
      try {
        this.#further.push(Deno.listen({ hostname, port, tcpBacklog: BACKLOG }));
        log.info("a host name has a further address", fields);
      } catch (error) {
        log.warn("cannot listen on a further address of a host name", {
          ...fields,
          error: errorText(error),
        });
      }
    }
  }

  get tls(): TlsConfiguration | undefined {
    return this.configuration.kind === "unix" ? undefined : this.configuration.tls;
  }

  /** Undefined for a listener without TLS. */
  get validity(): TlsStatus | undefined {
    return this.#material;
  }

  /**
   * The bound address: `host:port`, or the path of a Unix socket. If port 0 was configured, it
   * shows the port that the kernel chose.
   */
  get address(): string {
    if (this.configuration.kind === "unix") return this.configuration.socket;
    return hostPort(this.#listener!.addr as Deno.NetAddr);
  }

  /** Undefined for a listener without TLS. */
  get trust(): ClientTrust | undefined {
    return this.#terminator?.trust;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** `take` owns each connection and must not throw. Without `rate` there is no limit. */
  accept(take: (accepted: AcceptedSocket) => void, log: Log, rate?: ConnectRate): void {
    this.#accepting = Promise.all(
      [this.#listener!, ...this.#further].map((listener) =>
        this.#accept(listener, take, log, rate)
      ),
    );
  }

  async #accept(
    listener: Deno.Listener,
    take: (accepted: AcceptedSocket) => void,
    log: Log,
    rate: ConnectRate | undefined,
  ): Promise<void> {
    let failing = false;
    while (!this.#closed) {
      const wait = rate?.next() ?? 0;
      if (wait > 0) {
        await sleep(Math.max(wait, SHORTEST_WAIT_MS));
        continue;
      }
      let accepted: AcceptedSocket;
      try {
        accepted = await this.#next(listener);
      } catch (error) {
        if (this.#closed) return;
        if (!failing) {
          log.warn("cannot accept a connection", {
            listener: this.configuration.name,
            error: errorText(error),
          });
        }
        failing = true;
        await sleep(EXHAUSTED_MS);
        continue;
      }
      failing = false;
      const handOver = () => this.#closed ? accepted.link.close() : take(accepted);
      // These handshakes check certificates and origins, which a reload replaces.
      const reloads = this.#terminator !== undefined || this.configuration.kind === "ws";
      if (reloads && pendingReload.over !== undefined) void pendingReload.over.then(handOver);
      else handOver();
    }
  }

  /**
   * Connections that the client has already reset, as health checks do, are skipped without a
   * pause.
   */
  async #next(listener: Deno.Listener): Promise<AcceptedSocket> {
    for (;;) {
      try {
        const conn = await listener.accept();
        if (this.#refusesFamily(conn)) conn.close();
        else return this.#accepted(conn);
      } catch (error) {
        if (!PEER_GONE.some((kind) => error instanceof kind)) throw error;
      }
    }
  }

  /**
   * Deno cannot set IPV6_V6ONLY, so an IPv4 connection has to be accepted before it can be closed.
   */
  #refusesFamily(conn: Deno.Conn): boolean {
    const { configuration } = this;
    return configuration.kind !== "unix" && configuration.address.ipv6Only === true &&
      (conn.remoteAddr as Deno.NetAddr).hostname.includes(".");
  }

  /**
   * Closes the socket and throws if the kernel reports that the client has already disconnected.
   */
  #accepted(conn: Deno.Conn): AcceptedSocket {
    const link = new ConnLink(conn);
    if (this.configuration.kind === "unix") return { link, address: this.configuration.socket };
    try {
      (conn as Deno.TcpConn).setNoDelay(true);
      return { link, address: hostPort(conn.remoteAddr as Deno.NetAddr) };
    } catch (error) {
      link.close();
      throw error;
    }
  }

  /**
   * Rereads the TLS files without applying them. If one cannot be used, throws and changes nothing.
   */
  renew(): Renewal {
    const { configuration } = this;
    if (configuration.kind === "unix" || configuration.tls === undefined) return NOTHING_TO_RENEW;
    const material = readTlsFiles(configuration.tls, configuration.path);
    return {
      expires: material.expires,
      apply: () => this.#terminator!.renew(this.#material = material),
    };
  }

  serves(pair: PairTexts): boolean {
    return isDeepStrictEqual(pair, this.#material?.pair);
  }

  /** The pair in use, if it can change without a reload. */
  get watchedPair(): PairTexts | undefined {
    return this.tls?.watch ? this.#material?.pair : undefined;
  }

  /**
   * Serves another certificate and key to future connections. The listener must have TLS.
   * @throws Error if the pair cannot be used, and changes nothing then
   */
  replacePair(pair: PairTexts): void {
    this.#material = withPair(this.#material!, pair, this.tls!, this.configuration.path);
    this.#terminator!.renew(this.#material);
  }

  /**
   * If `accept` was never called, as after a failed startup, a Unix socket's newly created lock
   * file is removed too. It is safe to call more than once.
   */
  close(): void {
    if (this.#closed || this.#listener === undefined) return;
    this.#closed = true;
    for (const listener of this.#further) listener.close();
    if (this.#socket === undefined) this.#listener.close();
    else {
      this.#socket.close();
      if (this.#accepting === undefined) this.#socket.abandon();
    }
  }

  /** Resolves when a closed listener will hand out no further connection. */
  async ended(): Promise<void> {
    await this.#accepting;
  }

  /** Call it after `close`. */
  release(): void {
    this.#socket?.release();
  }
}

const NOTHING_TO_RENEW: Renewal = { expires: undefined, apply: () => {} };

/** An empty host means all addresses of the machine, including IPv6 if it is available. */
function listen({ host, port }: Address): Deno.TcpListener {
  const at = (hostname: string, port: number) =>
    Deno.listen({ hostname, port, tcpBacklog: BACKLOG });
  if (host !== "") return at(host, port);
  let both: Deno.TcpListener;
  try {
    both = at("::", port);
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) throw error;
    return at("0.0.0.0", port);
  }
  try {
    // This bind succeeds only if `::` covers IPv6 alone on this system. In that case, listen on
    // IPv4 instead.
    const four = at("0.0.0.0", both.addr.port);
    both.close();
    return four;
  } catch {
    return both;
  }
}

/** An IPv4-mapped IPv6 address is shown as plain IPv4. */
function hostPort({ hostname: written, port }: Omit<Deno.NetAddr, "transport">): string {
  const hostname = written.replace(/^::ffff:(?=\d+\.)/, "");
  return hostname.includes(":") ? `[${hostname}]:${port}` : `${hostname}:${port}`;
}
