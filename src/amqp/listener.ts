import { PendingWork } from "../platform/async/pending_work.ts";
import { ExpiryWatch } from "../auth/expiry.ts";
import { LOGIN_EXPIRED } from "../auth/login.ts";
import { refusalName } from "../broker/refusals/reason.ts";
import { refusedHandshake } from "../broker/refusals/refusing.ts";
import type { Context } from "../broker/context.ts";
import type { TcpListenerConfiguration } from "../config/configuration.ts";
import { type Admission, type AdmissionSlot, ConnectRate } from "../listeners/admission.ts";
import { drain } from "../listeners/drain.ts";
import { Handshakes } from "../listeners/handshakes.ts";
import type { AcceptedSocket } from "../listeners/layers.ts";
import { Listener } from "../listeners/listener.ts";
import type { Amqp } from "./amqp.ts";
import { AmqpConnection } from "./connection/connection.ts";
import type { Access } from "./connection/login.ts";
import { userOf } from "./owner.ts";

/** One AMQP listener and its connections. */
export class AmqpListener {
  readonly socket: Listener;
  #handshakes: Handshakes | undefined;
  readonly #connections = new Set<AmqpConnection>();
  /** The requests of connections that have closed. */
  readonly #lastRequests = new PendingWork();
  /** Each function returns why a login is no longer valid after a reload, or else undefined. */
  readonly #lapses = new WeakMap<AmqpConnection, () => string | undefined>();
  /** The connections of each user, so that a change of one user does not visit all connections. */
  readonly #byUser = new Map<string, Set<AmqpConnection>>();
  /** The time at which each open connection's login expires, if it does. */
  readonly #expiries = new Map<AmqpConnection, number>();
  #expiring: ExpiryWatch<AmqpConnection> | undefined;

  /** @throws Error if a TLS file cannot be used */
  constructor(readonly configuration: TcpListenerConfiguration, private readonly access: Access) {
    this.socket = new Listener(configuration);
  }

  /** The connections count towards `max_connections` together with those of other listeners. */
  serve(amqp: Amqp, context: Context, admission: Admission): void {
    const { limits, clock, log, timers, counters } = context;
    this.#expiring = new ExpiryWatch(
      context,
      (connection) => this.#expiries.get(connection),
      (expired) => expired.forEach((connection) => connection.stop(LOGIN_EXPIRED.why)),
    );
    // The TLS handshake counts towards the timeout of the AMQP handshake.
    const handshakes = this.#handshakes = new Handshakes(
      this.socket.layers,
      {
        log,
        timers,
        listener: this.configuration.name,
        onRefused: (code, address, reason) => {
          counters.connectionsRefused.add(refusalName({ code }));
          refusedHandshake(context, address, { code, reason });
        },
      },
      amqp.handshakeTimeoutMs,
    );
    const take = (accepted: AcceptedSocket) => {
      const place = admission.enter();
      if (place?.hasSlot) void this.#run(accepted, place, amqp, handshakes);
      else {
        counters.connectionsRefused.add("server busy");
        place?.leave();
        accepted.link.close();
      }
    };
    this.socket.accept(take, log, new ConnectRate(limits.maxConnectRate, clock));
  }

  async #run(
    accepted: AcceptedSocket,
    place: AdmissionSlot,
    amqp: Amqp,
    handshakes: Handshakes,
  ): Promise<void> {
    try {
      const carried = await handshakes.carry(accepted);
      if (carried === undefined) return;
      if (this.socket.closed) {
        carried.link.close();
        return;
      }
      let user: string | undefined;
      let lapsed: (() => string | undefined) | undefined;
      const logins = amqp.withImportedUsers(this.access, carried.address);
      const login: Access["login"] = async (credentials, gone) => {
        const outcome = await logins.login({ ...credentials, address: carried.address }, gone);
        if (!outcome.admitted || gone()) return outcome;
        lapsed = outcome.lapsed;
        user ??= userOf(outcome.user);
        this.#byUser.set(user, (this.#byUser.get(user) ?? new Set()).add(connection));
        if (outcome.expiresAt === undefined) this.#expiries.delete(connection);
        else this.#expiries.set(connection, outcome.expiresAt);
        this.#expiring!.add(connection);
        return outcome;
      };
      const { ignoresProvedName } = this.access;
      const connection: AmqpConnection = new AmqpConnection(
        amqp.connectionContext(this.configuration.name, { login, ignoresProvedName }),
        carried.link,
        carried,
      );
      const { certificate } = carried;
      this.#lapses.set(
        connection,
        () => (certificate && this.socket.trust?.withdrawn(certificate)) ?? lapsed?.(),
      );
      this.#connections.add(connection);
      void connection.closed.then(() =>
        this.#lastRequests.add(connection.lastRequests!, (error) => connection.internalError(error))
      );
      await connection.run();
      if (user !== undefined) this.#unlist(user, connection);
      this.#connections.delete(connection);
      this.#expiries.delete(connection);
    } finally {
      place.leave();
    }
  }

  #unlist(user: string, connection: AmqpConnection): void {
    const connections = this.#byUser.get(user)!;
    connections.delete(connection);
    if (connections.size === 0) this.#byUser.delete(user);
  }

  /** Closes the connections whose login is no longer valid, and returns their number. */
  endLapsed(user?: string): number {
    let ended = 0;
    for (
      const connection of user === undefined ? this.#connections : this.#byUser.get(user) ?? []
    ) {
      const why = this.#lapses.get(connection)?.();
      if (why === undefined) continue;
      this.#lapses.delete(connection);
      connection.stop(why);
      ended++;
    }
    return ended;
  }

  /** The connections that have finished their handshake and are not closing. */
  get opened(): AmqpConnection[] {
    return [...this.#connections].filter((each) => each.host.connections.has(each));
  }

  /** Calling it again has no effect. */
  stopAccepting(): void {
    this.socket.close();
    this.#handshakes?.cut();
  }

  /**
   * Sends connection.close to every client, and cuts those that remain after `deadlineMs`. Requests
   * that have arrived may still write after that, so it also waits for them.
   */
  async drain(deadlineMs: number): Promise<void> {
    await this.socket.ended();
    const connections = [...this.#connections];
    for (const connection of connections) connection.stop();
    await drain(this.#connections, deadlineMs);
    await Promise.all(connections.map(({ closed }) => closed));
    await this.#lastRequests.finished();
  }
}
