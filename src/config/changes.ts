/** Compares two configurations key by key, to find the changes that a reload cannot apply. */
import type { Block, Settings } from "./settings.ts";

/**
 * The configuration keys that a reload always applies, in any section. Only the last part of each
 * key's path is listed. The function `settingsInForce` handles the other keys that a reload can
 * change.
 */
const RELOADED = new Set(["log_level", "same_origin", "allowed_origins", "allowed_hosts"]);

/**
 * Returns the paths of the changed configuration keys that need a restart.
 *
 * Default values are compared too. An added or removed list item, such as a channel, counts as one
 * change. The paths are in schema order, with removed keys last.
 * @param started the settings that are in force
 * @param now the settings that a reload has read
 */
export function waitingForRestart(started: Settings, now: Settings): string[] {
  const before = texts(started);
  const after = texts(now);
  const named: string[] = [];
  let whole: string | undefined;
  for (const path of new Set([...after.keys(), ...before.keys()])) {
    const [text, other] = [after.get(path), before.get(path)];
    if ((text ?? other) === ITEM) whole = text === other ? undefined : `${path}.`;
    else if (whole !== undefined && path.startsWith(whole)) continue;
    if (text === other || RELOADED.has(path.slice(path.lastIndexOf(".") + 1))) continue;
    named.push(path);
  }
  return named;
}

/**
 * A placeholder that means "this list item exists".
 *
 * To compare two configurations, each is turned into a map from key path to value. A list item,
 * such as a listener, contains keys but is not a value itself. So the item's path maps to this
 * placeholder, and the item's keys follow in the map.
 */
const ITEM = "\0";

/** Returns the text of every setting in the block and its nested blocks, by full path. */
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
