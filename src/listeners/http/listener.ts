import type { Clock } from "../../platform/time/clock.ts";
import type { Log } from "../../platform/log/log.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { ConnectRate } from "../admission.ts";
import { Handshakes } from "../handshakes.ts";
import type { AcceptedSocket, LayerContext, LayeredConnection } from "../layers.ts";
import { Listener, type ListenerConfiguration } from "../listener.ts";
import { HttpConnection } from "./connection.ts";
import type { HttpRequest, HttpResponse } from "./message.ts";

/** How long a TLS handshake may take, unless the listener's rules say otherwise. */
const HANDSHAKE_MS = 10_000;

interface HttpServing {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  readonly staysOpenAfterBody: boolean;
  readonly limitsBodyMemory: boolean;
  readonly handshakeMs?: number;
  /** How long a new connection may stay silent. By default it is as long as between requests. */
  readonly firstRequestMs?: number;
  readonly rate?: ConnectRate;
  readonly onRefused?: LayerContext["onRefused"];
  /** Returns undefined to close it at once. */
  admit(accepted: AcceptedSocket): AdmittedHttpSocket | undefined;
  /** Called with the stack of an error that a route has thrown. */
  failed(error: string): void;
}

export interface AdmittedHttpSocket {
  /** If true, the socket is over a limit. It is closed after one response, or after a short time. */
  readonly refused?: boolean;
  answer(request: HttpRequest, peer: LayeredConnection): Promise<HttpResponse>;
  /** It may be called more than once. */
  closed?(): void;
}

/** One HTTP listener with its open connections. It knows no route and no user. */
export class HttpListener<Configured extends ListenerConfiguration = ListenerConfiguration> {
  readonly socket: Listener;
  #handshakes: Handshakes | undefined;
  /** The open connections, oldest first. */
  readonly #connections = new Map<HttpConnection, AdmittedHttpSocket>();
  #allClosed: (() => void) | undefined;

  /** @throws Error if a TLS file cannot be used */
  constructor(readonly configuration: Configured) {
    this.socket = new Listener(configuration);
  }

  /** The number of open connections, including those in their handshake. */
  get open(): number {
    return this.#connections.size + (this.#handshakes?.size ?? 0);
  }

  accept(serving: HttpServing): void {
    const { log, timers, onRefused, handshakeMs = HANDSHAKE_MS } = serving;
    const context = { log, timers, onRefused, listener: this.configuration.name };
    this.#handshakes = new Handshakes(this.socket.layers, context, handshakeMs);
    const take = (accepted: AcceptedSocket) => {
      const admitted = serving.admit(accepted);
      if (admitted === undefined) accepted.link.close();
      else void this.#serve(accepted, admitted, serving).finally(() => admitted.closed?.());
    };
    this.socket.accept(take, log, serving.rate);
  }

  /** Closes the oldest connection that has no request. Returns false if there is none. */
  closeIdle(): boolean {
    return this.#closeOldest((connection) => connection.idle);
  }

  /** Like `closeIdle`, but if none is idle, it closes one that has no complete request to answer. */
  closeUnused(): boolean {
    return this.closeIdle() || this.#closeOldest((connection) => !connection.answering);
  }

  #closeOldest(mayClose: (connection: HttpConnection) => boolean): boolean {
    for (const [connection, admitted] of this.#connections) {
      if (!mayClose(connection) || admitted.refused) continue;
      this.#connections.delete(connection);
      connection.cut();
      admitted.closed?.();
      return true;
    }
    return false;
  }

  async #serve(
    accepted: AcceptedSocket,
    admitted: AdmittedHttpSocket,
    { clock, timers, staysOpenAfterBody, limitsBodyMemory, firstRequestMs, failed }: HttpServing,
  ): Promise<void> {
    const carried = await this.#handshakes!.carry(accepted);
    if (carried === undefined) return;
    if (this.socket.closed) return carried.link.close();
    const connection = new HttpConnection(carried.link, {
      clock,
      timers,
      address: carried.address,
      staysOpenAfterBody,
      limitsBodyMemory,
      firstRequestMs,
      refused: admitted.refused === true,
      answer: (request) => admitted.answer(request, carried),
      failed: (error) => failed(error instanceof Error ? error.stack ?? error.message : `${error}`),
    });
    this.#connections.set(connection, admitted);
    await connection.run();
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#allClosed?.();
  }

  /** Stops accepting connections, and gives the requests in progress `ms` to be answered. */
  async drain(ms: number, timers: Timers): Promise<void> {
    this.socket.close();
    for (const connection of this.#connections.keys()) connection.finish();
    if (this.#connections.size > 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#allClosed = resolve;
      const deadline = timers.after(ms, resolve);
      await promise;
      deadline.cancel();
    }
    this.stop();
  }

  /** It is safe to call more than once. */
  stop(): void {
    this.socket.close();
    this.socket.release();
    this.#handshakes?.cut();
    for (const connection of this.#connections.keys()) connection.cut();
  }
}
