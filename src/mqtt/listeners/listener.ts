import { setTimeout as sleep } from "node:timers/promises";
import type {
  MqttListenerConfiguration,
  WsListenerConfiguration,
} from "../../config/configuration.ts";
import { type Admission, ConnectRate } from "../../listeners/admission.ts";
import { drain } from "../../listeners/drain.ts";
import type { AcceptedSocket, Layer } from "../../listeners/layers.ts";
import { Listener, type Renewal } from "../../listeners/listener.ts";
import type { ConnectRules } from "../connect.ts";
import type { MqttConnection } from "../connection.ts";
import type { Identify } from "../handshake.ts";
import { OpeningConnection, type OpeningContext } from "./opening.ts";
import type { OriginRules } from "../../listeners/origin.ts";
import { webSocketLayer } from "./web_socket_layer.ts";
import { dialectsOf } from "../peers/dialect.ts";
import type { MqttCore } from "../core.ts";
import type { Peers } from "../../broker/peers/peers.ts";

/** One MQTT listener and the connections that it has accepted. */
export class MqttListener {
  readonly socket: Listener;
  readonly #layers: readonly Layer[];
  #origins: OriginRules | undefined;
  #admission: Admission | undefined;
  readonly #openings = new Set<OpeningConnection>();
  readonly #connections = new Set<MqttConnection>();

  /** @throws Error if a TLS file cannot be used */
  constructor(readonly configuration: MqttListenerConfiguration) {
    this.socket = new Listener(configuration);
    const layers = [...this.socket.layers];
    if (configuration.kind === "ws") {
      this.#origins = originRulesOf(configuration);
      layers.push(webSocketLayer(() => this.#origins!));
    }
    this.#layers = layers;
  }

  serve(
    broker: MqttCore & { readonly peers: Peers },
    rules: ConnectRules,
    admission: Admission,
    identify: Identify = onlyProved,
  ): void {
    this.#admission = admission;
    const { clock, limits, log, counters } = broker.context;
    const context: OpeningContext = {
      broker,
      rules: { ...rules, ...this.configuration.connectRules },
      identify,
      dialectOf: dialectsOf(broker.peers),
      listener: this.configuration.name,
      layers: this.#layers,
      answersBusy: this.configuration.kind !== "ws",
      onOver: (opening) => this.#openings.delete(opening),
    };
    const take = (accepted: AcceptedSocket) => {
      const place = admission.enter();
      if (place === undefined) {
        counters.connectionsRefused.add("server busy");
        accepted.link.close();
        return;
      }
      const opening = new OpeningConnection(context, accepted, place);
      this.#openings.add(opening);
      void this.#run(opening);
    };
    this.socket.accept(take, log, new ConnectRate(limits.maxConnectRate, clock));
  }

  async #run(opening: OpeningConnection): Promise<void> {
    const connection = await opening.run();
    connection?.serve(this.#connections);
  }

  /**
   * Rereads the TLS files without applying them. If one cannot be used, throws and changes nothing.
   * @param now the listener's new settings, or undefined if it was removed
   */
  renew(now: MqttListenerConfiguration | undefined): Renewal {
    const certificates = this.socket.renew();
    return {
      expires: certificates.expires,
      apply: () => {
        certificates.apply();
        if (this.configuration.kind === "ws" && now?.kind === "ws") {
          this.#origins = originRulesOf(now);
        }
      },
    };
  }

  /**
   * Stops accepting connections and closes those that have not sent a CONNECT. It is safe to call
   * more than once.
   */
  stopAccepting(): void {
    if (this.socket.closed) return;
    this.socket.close();
    this.#admission?.stop();
    for (const opening of this.#openings) opening.cut();
  }

  /**
   * Stops accepting publishes, and waits up to `deadlineMs` until those already accepted are
   * acknowledged. Without the acknowledgement, a client would resend a message that is already
   * stored. Call it after `stopAccepting`.
   */
  async finishAccepted(deadlineMs: number): Promise<void> {
    let waiting = [...this.#connections];
    for (const { pacing } of waiting) pacing.stopping = true;
    // Deno keeps a closed port open until its pending accept has ended. A client that came back by
    // then would be reset, and libmosquitto gives up for good if that happens in a TLS handshake.
    await this.socket.ended();
    for (const end = performance.now() + deadlineMs; performance.now() < end; await sleep(2)) {
      waiting = waiting.filter(({ open, pacing }) => open && !pacing.idle);
      if (waiting.length === 0) return;
    }
  }

  /** Connections still open after `deadlineMs` are closed by force. */
  async drain(deadlineMs: number): Promise<void> {
    await this.socket.ended();
    await drain(this.#connections, deadlineMs);
    this.socket.release();
  }
}

/** Checks no password. A client that no certificate or PROXY header names is anonymous. */
const onlyProved: Identify = ({ proved }) => Promise.resolve({ user: proved ?? "" });

function originRulesOf(listener: WsListenerConfiguration): OriginRules {
  const { sameOrigin, allowedOrigins, allowAnonymous, tls, address } = listener;
  const unguardedPort = allowAnonymous && tls === undefined ? address.port : undefined;
  return { sameOrigin, allowedOrigins, unguardedPort };
}
