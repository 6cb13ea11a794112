/** Compares two configurations key by key, to find the changes that a reload cannot apply. */
import type { Block, Settings } from "./settings.ts";

/**
 * The last parts of the keys that a reload applies in any section. `settingsInForce` handles the
 * other keys that a reload can change.
 */
const RELOADED = new Set(["log_level", "same_origin", "allowed_origins", "allowed_hosts"]);

export function waitingForRestart(inForce: Settings, now: Settings): string[] {
  return changedKeys(inForce, now).filter((path) => !RELOADED.has(path.split(".").at(-1)!));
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
