/**
 * An HTTP/1.1 client for one server, used by webhooks, login back ends and key sets.
 *
 * It sends nothing to an HTTPS server before `connectTls` has verified it. It follows no redirect,
 * reads no proxy variable and decompresses nothing. Only the constructor names the host, so no
 * request can lead elsewhere.
 */
import type { Socket } from "node:net";
import { connectTcp } from "../net/connect.ts";
import { connectTls } from "../tls/client.ts";
import type { ClientTls } from "../tls/client_files.ts";
import { ConnectionPool } from "./connection_pool.ts";
import { ClosedBeforeAnswer, exchange, type HttpAnswer } from "./exchange.ts";
import { headerFault } from "./headers.ts";

export { ClosedBeforeAnswer, type HttpAnswer };

const DEFAULT_ANSWER_BYTES = 64 * 1024;

/** A new connection needs up to four round trips for an answer: TCP, two for TLS, and the request. */
const ROUND_TRIPS = 4;

/** Without `Accept-Encoding`, a server may compress as it likes (RFC 9110, section 12.5.3). */
const DEFAULT_HEADERS = { "user-agent": "saguin", "accept-encoding": "identity" };

interface HttpClientOptions {
  /** The server. Its path and query are the default of a request. Its login is not used. */
  readonly url: URL;
  /** Further requests wait for a connection, in order, until their deadline. */
  readonly maxConnections: number;
  /** Called for each new HTTPS connection, so that it can return renewed files. */
  readonly tls?: () => ClientTls;
  /** Opens the TCP connection, for example through a proxy. By default it is a direct connection. */
  readonly connect?: (signal: AbortSignal) => Promise<Socket>;
}

export interface OutgoingRequest {
  readonly method: "GET" | "POST" | "PUT";
  /** The path and query, percent-encoded and beginning with `/`. */
  readonly path?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
  /**
   * The deadline for everything: the wait for a connection, connecting, sending and the answer. A new
   * connection extends it by the delay that the link has shown.
   */
  readonly timeoutMs: number;
  /** The default is 64 KiB. */
  readonly maxAnswerBytes?: number;
  /** Returns the answer even if its body is too long, breaks off or does not end. */
  readonly ignoresBody?: boolean;
  /**
   * How long to wait between the head and the body. A server that refuses the head and hangs up
   * resets the connection if the body has arrived, and the reset destroys its answer.
   */
  readonly bodyAfterMs?: number;
  readonly signal?: AbortSignal;
  /** Called when the request has a connection and is about to be sent. */
  readonly sending?: () => void;
}

export class HttpTimeout extends Error {
  constructor(timeoutMs: number) {
    super(`the server did not answer within ${timeoutMs} ms`);
  }
}

interface RequestDeadline {
  readonly signal: AbortSignal;
  extend(ms: number): void;
}

export class HttpClient {
  readonly #pool: ConnectionPool;
  readonly #running = new Set<AbortController>();
  #isClosed = false;

  constructor(private readonly options: HttpClientOptions) {
    this.#pool = new ConnectionPool(options.maxConnections);
  }

  /**
   * Sends a request and returns the answer, whatever its status.
   *
   * If a kept connection turns out to be closed, the request is sent once more on a new one. A
   * server can therefore see a request twice.
   *
   * @throws HttpTimeout, UntrustedCertificate, the reason of `signal`, or the connection's error.
   *   No message contains the path, a header's value or a body.
   */
  async request(request: OutgoingRequest): Promise<HttpAnswer> {
    const { url } = this.options;
    const { method, path = url.pathname + url.search, headers = {}, timeoutMs, signal } = request;
    if (!/^\/[!-~]*$/.test(path)) throw new TypeError("the path is not percent-encoded");
    for (const [name, value] of Object.entries(headers)) {
      const fault = headerFault(name, value);
      if (fault !== undefined) throw new TypeError(`a header ${fault}`);
    }
    const message = {
      method,
      path,
      headers: { host: url.host, ...DEFAULT_HEADERS, ...lowerCased(headers) },
      body: request.body,
      bodyAfterMs: request.bodyAfterMs ?? 0,
      maxAnswerBytes: request.maxAnswerBytes ?? DEFAULT_ANSWER_BYTES,
      ignoresBody: request.ignoresBody ?? false,
    };
    const send = (socket: Socket, end: AbortSignal) => {
      request.sending?.();
      return exchange(socket, message, end);
    };
    return await this.#within(
      timeoutMs,
      signal,
      (deadline) =>
        this.#pool.use(deadline.signal, async (kept) => {
          if (kept !== undefined) {
            try {
              return await send(kept, deadline.signal);
            } catch (error) {
              if (!(error instanceof ClosedBeforeAnswer)) throw error;
            }
          }
          return await send(await this.#connect(deadline), deadline.signal);
        }),
    );
  }

  /**
   * Opens a connection, verifies the server and closes the connection again. It is not kept,
   * because a simple server serves nobody else while it waits for a request.
   *
   * @throws the same errors as `request`
   */
  async tryConnection(timeoutMs: number): Promise<void> {
    (await this.#within(timeoutMs, undefined, (deadline) => this.#connect(deadline))).destroy();
  }

  async #within<Result>(
    timeoutMs: number,
    signal: AbortSignal | undefined,
    work: (deadline: RequestDeadline) => Promise<Result>,
  ): Promise<Result> {
    if (this.#isClosed) throw new Error("the HTTP client is closed");
    signal?.throwIfAborted();
    const end = new AbortController();
    const abort = () => end.abort(signal!.reason);
    const expire = () => end.abort(new HttpTimeout(timeoutMs));
    let timer = setTimeout(expire, timeoutMs);
    let due = performance.now() + timeoutMs;
    const extend = (ms: number) => {
      clearTimeout(timer);
      due += ms;
      timer = setTimeout(expire, due - performance.now());
    };
    signal?.addEventListener("abort", abort);
    this.#running.add(end);
    try {
      return await work({ signal: end.signal, extend });
    } catch (error) {
      end.signal.throwIfAborted();
      throw error;
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      this.#running.delete(end);
    }
  }

  /** Closes all connections. Requests that are under way fail, and so do later ones. */
  close(): void {
    this.#isClosed = true;
    for (const end of this.#running) end.abort(new Error("the HTTP client is closed"));
    this.#pool.close();
  }

  /** The signal belongs to one request, and is never aborted once that request has ended. */
  #connect({ signal, extend }: RequestDeadline): Promise<Socket> {
    const { url, tls } = this.options;
    const encrypted = url.protocol === "https:";
    const host = url.hostname.replace(/^\[|\]$/g, "");
    const port = Number(url.port || (encrypted ? 443 : 80));
    const connect = async () => {
      let began = performance.now();
      const lookedUp = () => {
        extend(performance.now() - began);
        began = performance.now();
      };
      const socket =
        await (this.options.connect?.(signal) ?? connectTcp(host, port, signal, lookedUp));
      extend(ROUND_TRIPS * (performance.now() - began));
      return socket;
    };
    if (!encrypted) return connect();
    const { ca, cert, key } = tls?.() ?? {};
    return connectTls({ host, port, verify: "host", ca, cert, key, connect, signal });
  }
}

function lowerCased(headers: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]),
  );
}
