/** The types and helpers that the handlers of the management API share. */
import type { VirtualHosts } from "../hosts/hosts.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { ApiError, type Json } from "./json.ts";

export interface Call {
  readonly names: Record<string, string>;
  readonly body: Json;
  readonly query: URLSearchParams;
  /** The virtual host that the path names. It is the default host if the path names none. */
  readonly host: VirtualHost;
}

export interface ApiResponse {
  readonly status?: number;
  readonly json?: object;
  readonly rows?: Iterable<Json>;
  /** The URL of the object that the request created, for the HTTP `Location` header. */
  readonly location?: string;
}

/** The request handlers, keyed by HTTP method and path. */
export type Handlers = Record<string, (call: Call) => ApiResponse | Promise<ApiResponse>>;

export const CREATED = { status: 201 };
export const DONE = { status: 204 };

export function found<T>(object: T | undefined): T {
  if (object === undefined) throw new ApiError(404, "Not Found");
  return object;
}

/**
 * Creates the two GET routes that list one kind of object, such as queues. One route lists the
 * objects of all virtual hosts, and the other route lists those of the host in its path.
 */
export function listed(
  hosts: VirtualHosts,
  name: string,
  rows: (host: VirtualHost) => Iterable<Json>,
  ofOneHost = `${name}/{vhost}`,
): Handlers {
  return {
    [`GET ${name}`]: () => ({ rows: hosts.all().flatMap(rows) }),
    [`GET ${ofOneHost}`]: ({ host }) => ({ rows: rows(host) }),
  };
}
