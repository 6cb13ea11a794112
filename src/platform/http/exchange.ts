/** Sends one request on an open connection and reads the answer, with the parser of `node:http`. */
import { Buffer } from "node:buffer";
import type { EventEmitter } from "node:events";
import { type Agent, type ClientRequest, type IncomingMessage, request } from "node:http";
import type { Socket } from "node:net";
import type { UsedConnection } from "./connection_pool.ts";
import { LineEnds } from "./line_ends.ts";

const LONGEST_HEAD_BYTES = 32 * 1024;
/** How long an ignored body may take. Reading it to its end only serves to keep the connection. */
const IGNORED_BODY_MS = 1_000;

export interface HttpAnswer {
  readonly status: number;
  /** The names are in lower case. */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: Uint8Array;
}

interface CheckedRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | string | undefined;
  readonly bodyAfterMs: number;
  readonly maxAnswerBytes: number;
  readonly ignoresBody: boolean;
}

/** Thrown when the connection ends before the head of an answer has arrived. */
export class ClosedBeforeAnswer extends Error {
  constructor(cause: Error) {
    super(`the server closed the connection without an answer: ${cause.message}`);
  }
}

/** Closes the connection unless it is returned as reusable. */
export function exchange(
  socket: Socket,
  { method, path, headers, body, bodyAfterMs, maxAnswerBytes, ignoresBody }: CheckedRequest,
  signal: AbortSignal,
): Promise<UsedConnection<HttpAnswer>> {
  return new Promise((resolve, reject) => {
    let answer: IncomingMessage | undefined;
    let isSettled = false;
    let pause: ReturnType<typeof setTimeout> | undefined;
    let timeout: ReturnType<typeof setTimeout> | undefined;
    const chunks: Uint8Array[] = [];
    let length = 0;
    const restore = acceptBareLineFeeds(socket);
    const settle = (error: unknown, reusable?: Socket) => {
      if (isSettled) return;
      isSettled = true;
      clearTimeout(pause);
      clearTimeout(timeout);
      signal.removeEventListener("abort", abort);
      socket.off("free", free);
      restore();
      if (reusable === undefined) socket.destroy();
      if (error !== undefined) return reject(error);
      const named = Object.entries(answer!.headers).map(([name, it]) => [name, `${it}`] as const);
      const body = Buffer.concat(chunks, Math.min(length, maxAnswerBytes));
      resolve({ result: { status: answer!.statusCode!, headers: new Map(named), body }, reusable });
    };
    const fail = (error: unknown) => settle(ignoresBody && answer ? undefined : error);
    const abort = () => fail(signal.reason);
    // The runtime emits `free` when both messages are complete and the server keeps the connection.
    const free = () => settle(undefined, socket);
    if (signal.aborted) return abort();
    signal.addEventListener("abort", abort);
    socket.on("free", free);

    // The runtime's own agent would open connections, and it would not verify them as we do.
    const agent = { keepAlive: true, addRequest: (it: ClientRequest) => it.onSocket(socket) };
    const sent = request({
      agent: agent as unknown as Agent,
      method,
      path,
      headers,
      maxHeaderSize: LONGEST_HEAD_BYTES,
    });
    sent.on("error", (error: Error & { code?: string }) => {
      if (error.code?.startsWith("HPE_")) {
        fail(new Error(`the server's answer is not valid HTTP: ${error.message}`));
      } else fail(answer === undefined ? new ClosedBeforeAnswer(error) : error);
    });
    // A tunnel through a proxy is handed over paused.
    sent.on("socket", () => socket.resume());
    sent.on("upgrade", () => settle(new Error("the server switched to another protocol")));
    sent.on("response", (response) => {
      answer = response;
      // An answer to the head alone says nothing about the body, so it must not count as a success.
      if (!sent.writableEnded && response.statusCode! < 300) {
        settle(new Error("the server answered before it had the body"));
      } else if (ignoresBody) timeout = setTimeout(() => settle(undefined), IGNORED_BODY_MS);
      response.on("error", () => fail(new Error("the server's answer breaks off")));
      response.on("data", (chunk: Uint8Array) => {
        chunks.push(chunk);
        if ((length += chunk.length) <= maxAnswerBytes) return;
        fail(new Error(`the server's answer is longer than ${maxAnswerBytes} bytes`));
      });
      // `free` follows in this turn or never: a server may answer without reading the whole request.
      response.on("end", () => setImmediate(() => settle(undefined)));
    });
    // The runtime would send the body of a GET without its length.
    if (body !== undefined) sent.setHeader("Content-Length", Buffer.byteLength(body));
    if (body !== undefined && bodyAfterMs > 0) {
      sent.flushHeaders();
      pause = setTimeout(() => sent.end(body), bodyAfterMs);
    } else sent.end(body);
  });
}

/** Repairs the line ends of one answer before the parser reads them. Returns how to undo that. */
function acceptBareLineFeeds(socket: Socket): () => void {
  const lineEnds = new LineEnds();
  const { emit } = socket as EventEmitter;
  socket.emit = (event: string, ...values: unknown[]) =>
    emit.apply(socket, [
      event,
      ...event === "data" ? [lineEnds.complete(values[0] as Buffer)] : values,
    ]);
  return () => socket.emit = emit;
}
