import type { BadRequest, RequestHead } from "../../listeners/request_head.ts";
import { StorageFailure } from "../../storage/contract.ts";

/** A request of the operations listener. */
export interface HttpRequest {
  readonly method: string;
  /** As sent, percent-encoding included, without the query. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly head: RequestHead;
  /** Reads the body, once. Nothing of it is kept before a route asks. */
  body(): Promise<Uint8Array | BadRequest>;
}

/** An answer; what every answer carries (`Date`, `Content-Length`, ...) is added on the wire. */
export interface HttpResponse {
  readonly status: number;
  readonly contentType: string;
  readonly body: Uint8Array;
  /** The same body compressed, for a client that asks for it. */
  readonly gzipped?: Uint8Array;
  readonly headers?: readonly (readonly [name: string, value: string])[];
}

const encoder = new TextEncoder();

export function textResponse(
  status: number,
  text: string,
  headers?: HttpResponse["headers"],
): HttpResponse {
  return {
    status,
    contentType: "text/plain; charset=utf-8",
    body: encoder.encode(text),
    ...headers === undefined ? {} : { headers },
  };
}

export function jsonResponse(status: number, value: unknown): HttpResponse {
  return {
    status,
    contentType: "application/json",
    body: encoder.encode(JSON.stringify(value)),
  };
}

/** The JSON object that a body is; an empty body is an empty one. */
export function objectIn(bytes: Uint8Array): Record<string, unknown> | undefined {
  try {
    const value = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes) || "{}");
    return typeof value === "object" && value !== null && !Array.isArray(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Thrown by a route that will not do what was asked. */
export class HttpError extends Error {
  constructor(readonly status: number, reason: string) {
    super(reason);
  }
}

/** The answer to a refusal or a failed store. @throws any other error */
export function failureResponse(error: unknown, more: object = {}): HttpResponse {
  if (!(error instanceof HttpError || error instanceof StorageFailure)) throw error;
  return jsonResponse(error instanceof HttpError ? error.status : 503, {
    reason: error.message,
    ...more,
  });
}
