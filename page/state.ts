// The state of the page: the current view, which is kept in the URL, and the latest responses of
// the routes.
import type { Content } from "./dom.ts";
import { restAfter } from "./figures.ts";

const EVERY_MS = 2_000;
const TIMEOUT_MS = 30_000;

export interface ClientListener {
  readonly protocol: "mqtt" | "ws" | "amqp";
  /** Null if it listens on every interface. */
  readonly host: string | null;
  readonly port: number;
  readonly local: boolean;
  readonly tls: boolean;
  readonly needs: readonly ("certificate" | "login")[];
  /** The `-V` of mosquitto's clients, if the listener refuses their default. */
  readonly version?: string;
  /** It is set, and may be empty, if a client must name its id. */
  readonly client_id_prefix?: string;
}

/** The answer of the route `me`: who the operator is, and what the broker offers. */
export interface Me {
  readonly name: string | null;
  readonly actions_on: boolean;
  readonly actions: readonly string[];
  /** True if the operator may delete stored data. */
  readonly deletes: boolean;
  /** The operator's scopes as they are written, or null if there is no list. */
  readonly scopes: readonly string[] | null;
  readonly lacks: readonly string[];
  /** True for the operator of `SAGUIN_USER`. */
  readonly of_environment: boolean;
  /** True if the operator may see the topic tree. */
  readonly payloads: boolean;
  readonly queue_payloads: boolean;
  /** True if the operator may see a topic's whole message and its stored records. */
  readonly messages: boolean;
  readonly amqp: boolean;
  readonly bridges: boolean;
  /** It is absent unless another saguin bridges to this broker. */
  readonly gateways?: true;
  readonly tables: boolean;
  /** The names of the alert rules, and the column in which the file has them, if it has `alerts`. */
  readonly alert_rules?: { readonly names: readonly string[]; readonly column?: number };
  /** What the operator may do with run-time users. It is absent if they are not configured. */
  readonly users?: "none" | "read" | "change";
  /** True if the broker printed a link with a token at its start. */
  readonly link: boolean;
  readonly config_file: boolean;
  /** True if the broker has a file in which the page saves routes and rules. */
  readonly edits_file: boolean;
  /** Where the files are, or would be. It is absent if the operator may not read the configuration. */
  readonly files?: {
    readonly configuration: string;
    readonly operators: string | null;
    /** True if clients log in with the operators' file too. */
    readonly shared?: true;
  };
  /** It is absent if the operator may not read the configuration. */
  readonly listeners?: readonly ClientListener[];
  readonly pid: number;
  readonly now_ms: number;
}

export const state = {
  paused: false,
  /** The response of the `me` route. Views are drawn only after it has arrived. */
  me: undefined as unknown as Me,
  /** The error of the `me` route, while that route fails. */
  gone: undefined as RouteError | undefined,
  /** The time that the pointer is on in the plots. */
  pointedAt: undefined as number | undefined,
  /** A function that describes the open dialog, or undefined if none is open. */
  dialog: undefined as (() => Content) | undefined,
  notice: undefined as string | undefined,
  draw: () => {},
};

export const phone = matchMedia("(max-width: 900px)");

export function change(fields: Partial<typeof state>): void {
  Object.assign(state, fields);
  state.draw();
}

// -------------------------------------------------------------------------------------- address

/** Query parameters. One whose value is undefined is left out, and a list is repeated. */
export type Query = Readonly<Record<string, string | number | readonly string[] | undefined>>;

/** The path below which a reverse proxy serves the page, without a slash at its end. */
export const PAGE_PATH = location.pathname.replace(/\/+$/, "");

export function place() {
  const [view, query] = location.hash.slice(1).split("?");
  return { view: view || "overview", query: new URLSearchParams(query) };
}

export function withQuery(path: string, fields: Query = {}): string {
  const given = Object.entries(fields).flatMap(([name, values]) =>
    [values ?? []].flat().map((value) => [name, String(value)])
  );
  const query = String(new URLSearchParams(given));
  return query === "" ? path : `${path}?${query}`;
}

export function setQuery(fields: Query): void {
  const { view, query } = place();
  const present = Object.fromEntries([...query.keys()].map((name) => [name, query.getAll(name)]));
  history.replaceState(null, "", withQuery(`#${view}`, { ...present, ...fields }));
  state.draw();
}

// ---------------------------------------------------------------------------------------- token

/** Returns the browser's storage for this origin, or undefined if the browser forbids its use. */
export function storage(): Storage | undefined {
  try {
    return globalThis.localStorage;
  } catch {
    return undefined;
  }
}

// Several brokers may share an origin.
const TOKEN_KEY = `token${PAGE_PATH}`;

// The token is not a cookie, because a browser sends a cookie to every port of the machine.
let token = storage()?.getItem(TOKEN_KEY) ?? undefined;

/** Takes the token out of the link that the broker printed, and removes it from the address bar. */
export function takeToken(): void {
  const given = /^#token=([\w-]+)$/.exec(location.hash)?.[1];
  if (given === undefined) return;
  token = given;
  storage()?.setItem(TOKEN_KEY, token);
  history.replaceState(null, "", location.pathname);
  readAllAgain();
}

// --------------------------------------------------------------------------------------- routes

/** The path that the routes are below, once the first answer of `me` has shown it. */
let routesPath: string | undefined;

/** A failed request. `status` is undefined if the broker did not respond. */
export class RouteError extends Error {
  constructor(
    reason: string,
    readonly status?: number,
    readonly done?: number,
    readonly path?: string,
    /** The field `error` of the broker's answer. */
    readonly code?: string,
  ) {
    super(reason);
  }
}

/**
 * Fetches a route and returns its body and headers. A route without a leading slash is below `/v1/operations/`.
 * @throws RouteError
 */
export async function fetchBody(
  route: string,
  options: RequestInit = {},
): Promise<{ body: Blob; headers: Headers }> {
  const url = new URL(route.startsWith("/") ? route : `/v1/operations/${route}`, location.origin);
  const sent = token;
  const headers = {
    ...options.headers,
    // This keeps the request in the realm for which the browser has the password.
    ...route.startsWith("/api/") && { "X-Requested-With": "saguin" },
    ...sent && { Authorization: `Bearer ${sent}` },
  };
  let response, body;
  try {
    response = await fetch(
      location.origin + (routesPath ?? PAGE_PATH) + url.pathname + url.search,
      { ...options, headers },
    );
    body = await response.blob();
  } catch {
    throw new RouteError("The broker does not answer");
  }
  const { ok, status } = response;
  // A proxy may serve only the page at its path, and the routes at the root.
  if (route === "me") {
    routesPath ??= status === 404 || ok && body.type !== "application/json" ? "" : PAGE_PATH;
  }
  if (ok) return { body, headers: response.headers };
  if (status === 401 && sent !== undefined) {
    // The token is from an earlier start, so the browser may now ask for a password.
    if (token === sent) token = undefined;
    storage()?.removeItem(TOKEN_KEY);
    return fetchBody(route, options);
  }
  const text = await body.text();
  const told = body.type === "application/json" ? JSON.parse(text) : undefined;
  const plain = body.type.startsWith("text/plain") ? text.trim() : undefined;
  const reason = status === 401 ? "The password is no longer accepted" : told?.reason ?? plain ??
    `The broker does not answer (HTTP ${status})`;
  throw new RouteError(reason, status, told?.done, url.pathname, told?.error);
}

/** Replaces a value while `JSON.parse` reads it. Older browsers pass no `context`. */
export type Reviver = (key: string, value: unknown, context?: { source?: string }) => unknown;

/**
 * Fetches a route and returns its JSON body.
 * @throws RouteError
 */
export async function ask<T>(route: string, options?: RequestInit, reviver?: Reviver): Promise<T> {
  const { body } = await fetchBody(route, options);
  if (body.type !== "application/json") throw new RouteError("The broker does not answer");
  return JSON.parse(await body.text(), reviver);
}

export function askInTime<T>(route: string): Promise<T> {
  return ask(route, { signal: AbortSignal.timeout(TIMEOUT_MS) });
}

/** The latest answer of a route that the page polls. */
export interface Feed<T> {
  body?: T;
  /** The answer before `body`. */
  before?: T;
  error?: RouteError;
  heardAt?: number;
  /** The route, with its query, that `body` came from. */
  answered?: string;
}

interface Polled {
  readonly loading?: boolean;
  readonly took_ms?: number;
  readonly restMs?: number;
}

interface Polling extends Feed<Polled> {
  load?: (before: Polled | undefined) => Promise<Polled>;
  reviver?: Reviver;
  route: string;
  everyMs: number;
  timeoutMs: number;
  drawn: boolean;
  asked?: string;
  busy?: boolean;
  dueAt?: number;
}

const feeds = new Map<string, Polling>();

/**
 * Returns the latest answer of a route, and keeps polling the route as long as the page displays
 * it. When the query changes, the old body stays until the new one arrives.
 */
export function feed<T>(
  key: string,
  route: string,
  { everyMs = EVERY_MS, timeoutMs = TIMEOUT_MS, reviver = undefined as Reviver | undefined } = {},
): Feed<T> {
  const polling = Object.assign(feeds.get(key) ?? {}, {
    route,
    everyMs,
    timeoutMs,
    reviver,
    drawn: true,
  });
  feeds.set(key, polling);
  return polling as Feed<T>;
}

/**
 * Is like `feed`, for an answer that takes several requests. The answer says when the next is due.
 * @param question stands for the route
 * @param load gets the last answer to the same question, unless that may have become wrong
 */
export function computed<T extends { readonly restMs: number }>(
  key: string,
  question: string,
  load: (before: T | undefined) => Promise<T>,
): Feed<T> {
  return Object.assign(feed<T>(key, question), { load });
}

/** Stops polling the routes that the last redraw did not use. Call it after each redraw. */
export function dropUndrawn(): void {
  for (const [key, each] of feeds) {
    if (!each.drawn) feeds.delete(key);
    each.drawn = false;
  }
}

export function readAgain(key: string): void {
  const polling = feeds.get(key);
  if (polling) polling.asked = undefined;
}

export function readAllAgain(): void {
  for (const each of feeds.values()) each.asked = undefined;
}

export function readWhatIsDue(): void {
  const running = !state.paused && !document.hidden;
  for (const each of feeds.values()) {
    const due = running && performance.now() >= (each.dueAt ?? 0);
    if (!each.busy && (each.asked !== each.route || due)) read(each);
  }
}

async function read(each: Polling): Promise<void> {
  const before = each.asked === each.route && !each.error ? each.body : undefined;
  const { route } = each;
  Object.assign(each, { busy: true, asked: route });
  try {
    const signal = AbortSignal.timeout(each.timeoutMs);
    const body = await (each.load?.(before) ?? ask<Polled>(each.route, { signal }, each.reviver));
    const heardAt = Date.now();
    Object.assign(each, { before: each.body, body, error: undefined, heardAt, answered: route });
    each.dueAt = performance.now() +
      (body.restMs ?? Math.max(each.everyMs, body.loading ? 0 : restAfter(body.took_ms)));
  } catch (error) {
    const { status = Infinity } = each.error = error as RouteError;
    // Retry slowly after a refusal, because the broker logs each one.
    each.dueAt = performance.now() + (status === 401 || status === 403 ? 60_000 : EVERY_MS);
    if (status < 500) each.body = undefined;
  }
  each.busy = false;
  state.draw();
}
