import type { ByteLink } from "../byte_link.ts";
import {
  type BadRequest,
  headEnd,
  parseRequestHead,
  type RequestHead,
  single,
} from "../request_head.ts";
import type { Clock } from "../../platform/clock.ts";
import { toMilliseconds } from "../../platform/clock.ts";
import type { Timer, Timers } from "../../platform/timers.ts";
import { type HttpRequest, type HttpResponse, textResponse } from "./message.ts";
import { encodeResponse, endsByClosing, hasBody, readRequest, staysOpen } from "./wire.ts";

/**
 * The maximum size of the request line and headers. Scrapers send a few hundred bytes, and browsers
 * a few thousand.
 */
export const LONGEST_HEAD_BYTES = 16 * 1024;
const FIRST_HEAD_BYTES = 1_024;

/** How long a connection may stay open without a request. */
export const IDLE_MS = 75_000;
/** How long the request line and headers may take to arrive, counted from their first byte. */
export const HEAD_MS = 10_000;
/**
 * The timeout for producing an HTTP response. Writing each piece of the response to the socket has
 * a separate timeout of the same length.
 */
export const ANSWER_MS = 30_000;

const LONGEST_BODY_BYTES = 4 * 1024 * 1024;

/**
 * The maximum number of bytes of an unused request body that are read and discarded before the
 * socket is closed. Closing with unread input sends a TCP reset, which can destroy the response.
 */
const UNREAD_BODY_BYTES = 64 * 1024;
const UNREAD_BODY_MS = 1_000;

export interface HttpOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly answer: (request: HttpRequest) => Promise<HttpResponse>;
  /**
   * Called with the error when the request handler throws. The client gets a 500 response without
   * details.
   */
  readonly failed: (error: unknown) => void;
}

/**
 * Serves the requests of one HTTP/1.1 connection, one at a time. Every size and every wait has a
 * limit. The connection closes after a request that has a body.
 */
export class HttpConnection {
  #buffer = new Uint8Array(FIRST_HEAD_BYTES);
  #have = 0;
  #deadline: Timer | undefined;
  #idle = true;

  constructor(private readonly link: ByteLink, private readonly on: HttpOptions) {}

  /** True while no request is being read or answered. */
  get idle(): boolean {
    return this.#idle;
  }

  /** Closes the connection at once, even in the middle of a request. */
  cut(): void {
    this.link.close();
  }

  /** Serves the connection until it ends. Never rejects. */
  async run(): Promise<void> {
    try {
      while (await this.#serveOne());
    } catch {
      // The client disconnected while the response was being written.
    } finally {
      this.#deadline?.cancel();
      this.link.close();
    }
  }

  /** Serves one request. Returns false if the connection must close. */
  async #serveOne(): Promise<boolean> {
    this.#idle = this.#have === 0;
    this.#within(this.#idle ? IDLE_MS : HEAD_MS);
    const head = await this.#readHead();
    if (head === undefined) return false;
    this.#idle = false;
    this.#within(ANSWER_MS);
    const request = "status" in head ? head : readRequest(head);
    if ("status" in request) {
      await this.#write(textResponse(request.status, `${request.reason}\n`), undefined, false);
      await this.#passOver();
      return false;
    }
    let unread = hasBody(request.head);
    const body = async () => {
      const read = await this.#readBody(request.head);
      unread = "status" in read;
      return read;
    };
    const progress = () => this.#within(ANSWER_MS);
    const response = await this.#answer({ ...request, body, progress });
    const open = staysOpen(request.head) && !endsByClosing(response, request.head);
    await this.#write(response, request.head, open);
    if (unread) await this.#passOver();
    return open;
  }

  async #answer(request: HttpRequest): Promise<HttpResponse> {
    try {
      return await this.on.answer(request);
    } catch (error) {
      this.on.failed(error);
      return textResponse(500, "internal error; the log says more\n");
    }
  }

  /**
   * Reads and parses the request line and headers. Returns undefined if the connection closes
   * first.
   */
  async #readHead(): Promise<RequestHead | BadRequest | undefined> {
    for (let looked = 0;;) {
      const end = headEnd(this.#buffer.subarray(0, this.#have), looked);
      if (end >= 0) return this.#takeHead(end);
      looked = this.#have;
      if (this.#have === this.#buffer.length && !this.#grow()) {
        return { status: 431, reason: `a head may have ${LONGEST_HEAD_BYTES} bytes` };
      }
      const count = await this.link.read(this.#buffer.subarray(this.#have));
      if (count === null) return undefined;
      if (this.#idle) {
        this.#idle = false;
        this.#within(HEAD_MS);
      }
      this.#have += count;
    }
  }

  async #readBody(head: RequestHead): Promise<Uint8Array | BadRequest> {
    if (!hasBody(head)) return new Uint8Array();
    const length = single(head, "content-length") ?? "";
    if (head.fields.has("transfer-encoding") || !/^\d+$/.test(length)) {
      return { status: 411, reason: "a body needs a Content-Length" };
    }
    if (+length > LONGEST_BODY_BYTES) {
      return { status: 413, reason: `a body may have ${LONGEST_BODY_BYTES} bytes` };
    }
    const body = new Uint8Array(+length);
    body.set(this.#buffer.subarray(0, Math.min(this.#have, body.length)));
    for (let at = this.#have; at < body.length;) {
      const count = await this.link.read(body.subarray(at));
      if (count === null) return { status: 400, reason: "the body ended early" };
      at += count;
    }
    return body;
  }

  #takeHead(end: number): RequestHead | BadRequest {
    const head = parseRequestHead(this.#buffer.subarray(0, end));
    this.#buffer.copyWithin(0, end, this.#have);
    this.#have -= end;
    if (this.#have === 0 && this.#buffer.length > FIRST_HEAD_BYTES) {
      this.#buffer = new Uint8Array(FIRST_HEAD_BYTES);
    }
    return head;
  }

  #grow(): boolean {
    if (this.#buffer.length >= LONGEST_HEAD_BYTES) return false;
    const grown = new Uint8Array(Math.min(this.#buffer.length * 4, LONGEST_HEAD_BYTES));
    grown.set(this.#buffer);
    this.#buffer = grown;
    return true;
  }

  async #write(
    response: HttpResponse,
    request: RequestHead | undefined,
    open: boolean,
  ): Promise<void> {
    const now = new Date(toMilliseconds(this.on.clock.wall()));
    let writing = false;
    try {
      for await (const piece of encodeResponse(response, request, open, now)) {
        this.#within(ANSWER_MS);
        writing = true;
        await this.link.write(piece);
        writing = false;
      }
    } catch (error) {
      // A failed write only means that the client has left. Any other error comes from the body.
      if (!writing) this.on.failed(error);
      throw error;
    } finally {
      if (!(response.body instanceof Uint8Array)) response.body.close();
    }
  }

  /**
   * Reads and discards remaining input, up to a limit. Closing a socket with unread input sends a
   * reset, which can destroy the response.
   */
  async #passOver(): Promise<void> {
    this.#within(UNREAD_BODY_MS);
    for (let left = UNREAD_BODY_BYTES; left > 0;) {
      const count = await this.link.read(this.#buffer);
      if (count === null) return;
      left -= count;
    }
  }

  /** Replaces the current timeout with one that closes the connection after `ms`. */
  #within(ms: number): void {
    this.#deadline?.cancel();
    this.#deadline = this.on.timers.after(ms, () => this.link.close());
  }
}
