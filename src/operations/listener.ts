import type { OperationsListenerConfiguration } from "../config/configuration.ts";
import { Handshakes } from "../listeners/handshakes.ts";
import type { AcceptedSocket } from "../listeners/layers.ts";
import { Listener, type Renewal } from "../listeners/listener.ts";
import type { Clock } from "../platform/clock.ts";
import type { Log } from "../platform/log.ts";
import type { Timers } from "../platform/timers.ts";
import type { HttpPeer } from "./access.ts";
import { HttpConnection } from "../listeners/http/connection.ts";
import { type HttpRequest, type HttpResponse, textResponse } from "../listeners/http/message.ts";

/**
 * The maximum number of HTTP connections to one listener. A browser opens six, and Prometheus opens
 * one. At the limit, the oldest idle connection is closed to accept a new one. If none is idle, the
 * new connection is closed.
 */
export const MOST_CONNECTIONS = 64;

/** How long a TLS handshake may take. */
const HANDSHAKE_MS = 10_000;

/**
 * Handles one HTTP request. `peer` describes the client's connection: TCP or Unix socket, and any
 * verified client certificate.
 */
export type RequestHandler = (request: HttpRequest, peer: HttpPeer) => Promise<HttpResponse>;

export interface OperationsListenerOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
}

/** One HTTP listener for monitoring and administration, with its open connections. */
export class OperationsListener {
  /** The listening socket and its TLS files. */
  readonly socket: Listener;
  readonly #handshakes: Handshakes;
  /** The open connections, oldest first. */
  readonly #connections = new Set<HttpConnection>();

  /**
   * Creates the listener and reads its TLS certificate files.
   * @throws Error if a file cannot be used. The message names the listener, the configuration key
   *   and the file.
   */
  constructor(
    readonly configuration: OperationsListenerConfiguration,
    private readonly on: OperationsListenerOptions,
  ) {
    this.socket = new Listener(configuration);
    const { log, timers } = on;
    const context = { log, timers, listener: configuration.name };
    this.#handshakes = new Handshakes(this.socket.layers, context, HANDSHAKE_MS);
  }

  /**
   * Binds the listener's socket to its address.
   * @throws Error if that fails. The message names the listener and the address.
   */
  bind(): void {
    this.socket.bind();
  }

  /** The address that the listener is bound to. */
  get address(): string {
    return this.socket.address;
  }

  /** Starts accepting connections. */
  serve(answer: RequestHandler): void {
    const take = (accepted: AcceptedSocket) => {
      if (this.#makeRoom()) void this.#serve(accepted, answer);
      else accepted.link.close();
    };
    this.socket.accept(take, this.on.log);
  }

  #makeRoom(): boolean {
    if (this.#connections.size + this.#handshakes.size < MOST_CONNECTIONS) return true;
    for (const connection of this.#connections) {
      if (!connection.idle) continue;
      this.#connections.delete(connection);
      connection.cut();
      return true;
    }
    return false;
  }

  async #serve(accepted: AcceptedSocket, answer: RequestHandler): Promise<void> {
    const { clock, timers, log } = this.on;
    const carried = await this.#handshakes.carry(accepted);
    if (carried === undefined) return;
    if (this.socket.closed) {
      carried.link.close();
      return;
    }
    const peer: HttpPeer = {
      kind: this.configuration.kind,
      certificate: carried.certified ? { name: carried.proved } : undefined,
    };
    const connection = new HttpConnection(carried.link, {
      clock,
      timers,
      answer: (request) => {
        const withdrawn = carried.certificate &&
          this.socket.trust?.withdrawn(carried.certificate);
        return withdrawn === undefined
          ? answer(request, peer)
          : Promise.resolve(textResponse(403, `${withdrawn}\n`));
      },
      failed: (error) =>
        log.error("a request of the operations listener failed on an internal error", {
          listener: this.configuration.name,
          error: error instanceof Error ? error.stack ?? error.message : String(error),
        }),
    });
    this.#connections.add(connection);
    await connection.run();
    this.#connections.delete(connection);
  }

  /**
   * Reads the listener's TLS files again for a configuration reload, and returns the new settings
   * without applying them.
   * @throws Error if the new files cannot be used
   */
  renew(): Renewal {
    return this.socket.renew();
  }

  /** Stops accepting connections and closes the open ones. It is safe to call more than once. */
  stop(): void {
    this.socket.close();
    this.socket.release();
    this.#handshakes.cut();
    for (const connection of this.#connections) connection.cut();
  }
}
