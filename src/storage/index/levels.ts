/** Topics and filters as hashes of their levels. Segments store these hashes, so they never change. */

/** Levels of a topic that are hashed. A filter is held against deeper ones only when a record is read. */
export const HASHED_LEVELS = 16;

const SLASH = 0x2f;
const FNV_BASIS = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

/** Puts the hash of each level into `hashes`, and returns how many there are. */
export function hashLevels(topic: string, hashes: Int32Array): number {
  let level = 0;
  for (let at = 0; at <= topic.length && level < HASHED_LEVELS; at++) {
    let hash = Math.imul(FNV_BASIS ^ level, FNV_PRIME);
    for (; at < topic.length && topic.charCodeAt(at) !== SLASH; at++) {
      hash = Math.imul(hash ^ topic.charCodeAt(at), FNV_PRIME);
    }
    // Serial numbers differ in one digit, and FNV alone leaves their hashes alike.
    hash = Math.imul(hash ^ hash >>> 16, 0x85ebca6b);
    hashes[level++] = hash ^ hash >>> 15;
  }
  return level;
}

/** A level of a filter that is no wildcard. */
export interface Literal {
  readonly level: number;
  readonly hash: number;
}

/** What every topic has that `filter` matches. */
export function literalsOf(filter: string): Literal[] {
  const hashes = new Int32Array(HASHED_LEVELS);
  hashLevels(filter, hashes);
  return filter.split("/", HASHED_LEVELS)
    .flatMap((text, level) => text === "+" || text === "#" ? [] : { level, hash: hashes[level] });
}
