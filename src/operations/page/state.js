// The state of the page: the current view, which is kept in the URL, and the latest responses of
// the routes.
import { restAfter } from "./figures.js";

const EVERY_MS = 2_000;

export const state = {
  paused: false,
  /** The response of the `me` route. `gone` holds the error while that route fails. */
  me: undefined,
  gone: undefined,
  /** The time that the pointer is on in the plots. */
  pointedAt: undefined,
  /** A function that describes the open dialog, or undefined if none is open. */
  dialog: undefined,
  notice: undefined,
  draw: () => {},
};

export const phone = matchMedia("(max-width: 900px)");

export function change(fields) {
  Object.assign(state, fields);
  state.draw();
}

// -------------------------------------------------------------------------------------- address

export function place() {
  const [view, query] = location.hash.slice(1).split("?");
  return { view: view || "overview", query: new URLSearchParams(query) };
}

export function withQuery(path, fields = {}) {
  const query = String(
    new URLSearchParams(Object.entries(fields).filter(([, value]) => value !== undefined)),
  );
  return query === "" ? path : `${path}?${query}`;
}

export function setQuery(fields) {
  const { view, query } = place();
  history.replaceState(
    null,
    "",
    withQuery(`#${view}`, { ...Object.fromEntries(query), ...fields }),
  );
  state.draw();
}

// --------------------------------------------------------------------------------------- routes

/**
 * Fetches a route and returns its JSON body. Rejects with the broker's reason and `status`, or
 * without `status` if the broker did not respond.
 */
export async function ask(route, options) {
  let response, text;
  try {
    response = await fetch(new URL(`/v1/${route}`, location.origin), options);
    text = await response.text();
  } catch {
    throw new Error("The broker does not answer");
  }
  const { ok, status, headers } = response;
  const body = headers.get("content-type") === "application/json" ? JSON.parse(text) : undefined;
  if (ok && body !== undefined) return body;
  const words = { 401: "The password is no longer accepted", 403: "This operator may not read it" };
  const reason = body?.reason ?? words[status] ?? `The broker does not answer (HTTP ${status})`;
  throw Object.assign(new Error(reason), { status, done: body?.done });
}

const feeds = new Map();

/**
 * Returns the latest `{ body, error }` of a route, and keeps polling the route as long as the page
 * displays it. When the query changes, the old body stays until the new one arrives.
 */
export function feed(key, route, { everyMs = EVERY_MS, patienceMs = 30_000 } = {}) {
  if (!feeds.has(key)) feeds.set(key, {});
  return Object.assign(feeds.get(key), { route, everyMs, patienceMs, drawn: true });
}

/** Stops polling the routes that the last redraw did not use. Call it after each redraw. */
export function dropUndrawn() {
  for (const [key, each] of feeds) {
    if (!each.drawn) feeds.delete(key);
    each.drawn = false;
  }
}

export function readAllAgain() {
  for (const each of feeds.values()) each.asked = undefined;
}

export function readWhatIsDue() {
  const running = !state.paused && !document.hidden;
  for (const each of feeds.values()) {
    if (!each.busy && (each.asked !== each.route || running && performance.now() >= each.dueAt)) {
      read(each);
    }
  }
}

async function read(each) {
  Object.assign(each, { busy: true, asked: each.route });
  try {
    const body = await ask(`operations/${each.route}`, {
      signal: AbortSignal.timeout(each.patienceMs),
    });
    Object.assign(each, { before: each.body, body, error: undefined, heardAt: Date.now() });
    each.dueAt = performance.now() +
      Math.max(each.everyMs, body.loading ? 0 : restAfter(body.took_ms));
  } catch (error) {
    // Retry slowly after a refusal, because the broker logs each one.
    const refused = error.status === 401 || error.status === 403;
    Object.assign(each, { error, dueAt: performance.now() + (refused ? 60_000 : EVERY_MS) });
    if (error.status < 500) each.body = undefined;
  }
  each.busy = false;
  state.draw();
}
