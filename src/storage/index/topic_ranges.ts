/** The topics from `start` on and below `end`, in the order of their UTF-8; without an end, all the rest. */
export type TopicRange = readonly [start: string, end: string | undefined];

export const EVERY_TOPIC: readonly TopicRange[] = [["", undefined]];

/** The first text after `topic` that can be a topic: none has a NUL. */
export function after(topic: string): string {
  return topic + "\x01";
}

/** Where the topics lie that `filter` can match, by its levels before the first wildcard. */
export function rangesOf(filter: string): readonly TopicRange[] {
  const wildcard = filter.search(/[+#]/);
  if (wildcard < 0) return [[filter, after(filter)]];
  if (wildcard === 0) return EVERY_TOPIC;
  const stem = filter.slice(0, wildcard - 1);
  // "0" is the character after "/", and "a/#" matches "a" too.
  const below: TopicRange = [stem + "/", stem + "0"];
  return filter[wildcard] === "#" ? [[stem, after(stem)], below] : [below];
}

const ORDERED_OTHERWISE = /[\ud800-\uffff]/;

/** How to tell whether a text comes after `topic` in a database, which compares UTF-8 and not UTF-16. */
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
