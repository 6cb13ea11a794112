import { refusalName } from "../broker/refusals/reason.ts";
import type { Context } from "../broker/context.ts";
import type { TcpListenerConfiguration } from "../config/configuration.ts";
import { type Admission, type AdmissionSlot, ConnectRate } from "../listeners/admission.ts";
import { drain } from "../listeners/drain.ts";
import { Handshakes } from "../listeners/handshakes.ts";
import type { AcceptedSocket } from "../listeners/layers.ts";
import { Listener, type Renewal } from "../listeners/listener.ts";
import type { Amqp } from "./amqp.ts";
import { AmqpConnection } from "./connection/connection.ts";
import type { Access } from "./connection/login.ts";

/** One AMQP listener, AMQPS where it has a `tls` block, and the connections that came in by it. */
export class AmqpListener {
  readonly #listener: Listener;
  #handshakes: Handshakes | undefined;
  readonly #connections = new Set<AmqpConnection>();
  /** Of each connection, why it would not be let in now. */
  readonly #lapses = new WeakMap<AmqpConnection, () => string | undefined>();

  /** @throws Error with one sentence naming the listener, the key and the file */
  constructor(readonly configuration: TcpListenerConfiguration, private readonly access: Access) {
    this.#listener = new Listener(configuration);
  }

  /** Opens the address. @throws Error with one sentence naming the listener and its address */
  bind(): void {
    this.#listener.bind();
  }

  /** As bound. */
  get address(): string {
    return this.#listener.address;
  }

  /** Reads the certificate files again. @throws as the listener's own */
  renew(): Renewal {
    return this.#listener.renew();
  }

  /** Accepts connections from now on; they count with all others against `max_connections`. */
  serve(amqp: Amqp, context: Context, admission: Admission): void {
    const { limits, clock, log, timers, counters } = context;
    // The TLS handshake counts against the time the AMQP handshake has.
    const handshakes = this.#handshakes = new Handshakes(
      this.#listener.layers,
      {
        log,
        timers,
        listener: this.configuration.name,
        onRefused: (code) => counters.connectionsRefused.add(refusalName({ code })),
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
    this.#listener.accept(take, log, new ConnectRate(limits.maxConnectRate, clock));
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
      if (this.#listener.closed) {
        carried.link.close();
        return;
      }
      let lapsed: (() => string | undefined) | undefined;
      const login: Access["login"] = async (credentials, gone) => {
        const outcome = await this.access.login(credentials, gone);
        if (outcome.admitted) lapsed = outcome.lapsed;
        return outcome;
      };
      const connection = new AmqpConnection(
        amqp.connectionContext(this.configuration.name, { login }),
        carried.link,
        carried,
      );
      const { certificate } = carried;
      this.#lapses.set(
        connection,
        () => (certificate && this.#listener.trust?.withdrawn(certificate)) ?? lapsed?.(),
      );
      this.#connections.add(connection);
      await connection.run();
      this.#connections.delete(connection);
    } finally {
      place.leave();
    }
  }

  /** Closes every connection whose login a reload has withdrawn, and says how many there were. */
  endLapsed(): number {
    let ended = 0;
    for (const connection of this.#connections) {
      const why = this.#lapses.get(connection)?.();
      if (why === undefined) continue;
      this.#lapses.delete(connection);
      connection.stop(why);
      ended++;
    }
    return ended;
  }

  /** No new connections from now on. Idempotent. */
  stopAccepting(): void {
    this.#listener.close();
    this.#handshakes?.cut();
  }

  /** Tells every client, waits for its answer a moment, then cuts. */
  async drain(deadlineMs: number): Promise<void> {
    await this.#listener.ended();
    const connections = [...this.#connections];
    for (const connection of connections) connection.stop();
    await drain(this.#connections, deadlineMs);
    await Promise.all(connections.map(({ closed }) => closed));
  }
}
