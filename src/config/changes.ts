/** Compares two configurations key by key, to find the changes that a reload cannot apply. */
import { isDeepStrictEqual } from "node:util";
import { ownTables } from "./edits/saved.ts";
import { type Block, routesByTable, routesIn, type Settings } from "./settings.ts";

/**
 * The last parts of the keys that a reload applies in any section. `settingsInForce` handles the
 * other keys that a reload can change.
 */
const RELOADED = new Set(["log_level", "same_origin", "allowed_origins", "allowed_hosts"]);

export function waitingForRestart(inForce: Settings, now: Settings): string[] {
  return changedKeys(inForce, now).filter((path) => !RELOADED.has(path.split(".").at(-1)!));
}

/**
 * Like `waitingForRestart`, but without the values that are only spelled differently, such as `60s`
 * for `1m`. Routes are named by their tables, since a removal changes the numbers of the others.
 * A table that has left the page's file does not count, since the page says when it stops.
 */
export function changedByRestart(
  inForce: Settings,
  now: Settings,
  waiting: readonly string[] = waitingForRestart(inForce, now),
): string[] {
  if (waiting.length === 0) return [];
  const [before, after] = [values(inForce), values(now)];
  const keys = waiting.filter((path) =>
    !before.has(path) || !isDeepStrictEqual(before.get(path), after.get(path))
  );
  // The other keys of `ingest` go with its last route.
  const ofRoutes = routesIn(now).length === 0 ? "ingest." : "ingest.routes[";
  const others = keys.filter((path) => !path.startsWith(ofRoutes));
  if (others.length === keys.length) return keys;
  // A route that a reload has applied is the same object in both.
  const held = new Set(routesIn(inForce)).symmetricDifference(new Set(routesIn(now)));
  const written = routesByTable(routesIn(now));
  for (const [table, routes] of ownTables(inForce)) {
    if (written.has(table)) continue;
    for (const route of routes) held.delete(route);
  }
  return [
    ...others,
    ...new Set(held.values().map((route) => `ingest.routes of table ${route.text("table")}`)),
  ];
}

function values(block: Block, into = new Map<string, unknown>()): Map<string, unknown> {
  for (const { path, value } of block.settings.values()) into.set(path, value);
  for (const under of [...block.blocks.values(), ...block.lists.values()].flat()) {
    values(under, into);
  }
  return into;
}

/**
 * Default values are compared too. An added or removed list item, such as a channel, counts as one
 * change. The paths are in schema order, with removed keys last.
 */
export function changedKeys(started: Settings, now: Settings): string[] {
  const before = texts(started);
  const after = texts(now);
  const named: string[] = [];
  let whole: string | undefined;
  for (const path of new Set([...after.keys(), ...before.keys()])) {
    const text = after.get(path);
    const other = before.get(path);
    if ((text ?? other) === ITEM) whole = text === other ? undefined : `${path}.`;
    else if (whole !== undefined && path.startsWith(whole)) continue;
    if (text !== other) named.push(path);
  }
  return named;
}

/** What the path of a list item maps to, since it has no value. The item's keys follow it. */
const ITEM = "\0";

function texts(block: Block, into = new Map<string, string>()): Map<string, string> {
  for (const { path, text, value } of block.settings.values()) {
    into.set(path, Array.isArray(value) ? JSON.stringify(value) : text);
  }
  for (const under of block.blocks.values()) texts(under, into);
  for (const item of [...block.lists.values()].flat()) {
    into.set(item.path, ITEM);
    texts(item, into);
  }
  return into;
}
