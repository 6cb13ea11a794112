/** In UTF-8 byte order. `start` is inclusive, and `end` is exclusive or undefined for no limit. */
export type TopicRange = readonly [start: string, end: string | undefined];

export const EVERY_TOPIC: readonly TopicRange[] = [["", undefined]];

/** Returns the smallest topic that sorts after `topic`. A topic cannot contain NUL. */
export function after(topic: string): string {
  return topic + "\x01";
}

/** Returns the ranges that `filter` can match, by its levels before the first wildcard. */
export function rangesOf(filter: string): readonly TopicRange[] {
  const wildcard = filter.search(/[+#]/);
  if (wildcard < 0) return [[filter, after(filter)]];
  if (wildcard === 0) return EVERY_TOPIC;
  const stem = filter.slice(0, wildcard - 1);
  // "0" is the character after "/". Note that "a/#" also matches "a".
  const below: TopicRange = [stem + "/", stem + "0"];
  return filter[wildcard] === "#" ? [[stem, after(stem)], below] : [below];
}

/**
 * Returns where a search for the topics outside `filters` continues after `topic`. If a filter takes
 * the whole branch that `topic` lies in, that is the branch's end.
 */
export function pastBranch(topic: string, filters: readonly string[]): string {
  const stem = filters.find((each) => each.endsWith("/#") && topic.startsWith(each.slice(0, -1)));
  const last = stem?.slice(0, -1).concat("\u{10ffff}");
  return last === undefined || topic.startsWith(last) ? topic : last;
}

const ORDERED_OTHERWISE = /[\ud800-\uffff]/;

/**
 * Returns the "less than" for `topic` in the database's order. JavaScript's `<` compares UTF-16
 * code units, but databases compare UTF-8 bytes.
 */
export function orderFor(topic: string): (topic: string, other: string) => boolean {
  return ORDERED_OTHERWISE.test(topic) ? beforeInCodePoints : beforeInCodeUnits;
}

function beforeInCodeUnits(a: string, b: string): boolean {
  return a < b;
}

function beforeInCodePoints(a: string, b: string): boolean {
  let at = 0;
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  return (a.codePointAt(at) ?? -1) < (b.codePointAt(at) ?? -1);
}
