/**
 * Matches the topic filters of an ACL file against AMQP routing keys. A topic becomes a routing key
 * by replacing each `/` with `.`, so different topics can have the same key. For example,
 * `home/locks.front` and `home/locks/front` both become `home.locks.front`.
 */

/**
 * Tells whether one `+` in an ACL filter may match the whole topic level at index `level`, even if
 * that level contains dots. In an AMQP routing key, a level such as `a.b` is two words, and `+`
 * normally matches only one.
 */
export type WholeLevels = (level: number) => boolean;

export const EVERY_LEVEL: WholeLevels = () => true;

/** Replaces every `.` in a topic or a filter with the level separator `/`. */
export function splitAtDots(topicOrFilter: string): string {
  return topicOrFilter.replaceAll(".", "/");
}

/**
 * Whether an ACL topic filter matches `topic` when both are split into words at every `/` and `.`,
 * as for an AMQP routing key. A `+` normally matches one word.
 * @param whole tells for each topic level whether one `+` may also match all its words, such as
 *   both words of `a.b`
 */
export function matchesKey(filter: string, topic: string, whole: WholeLevels): boolean {
  const words: string[] = [];
  /**
   * The word ranges of the topic levels that one `+` may match as a whole. For example, the level
   * `a.b` is two words. The key is the index of the first word, and the value is the index after
   * the last word.
   */
  const ends = new Map<number, number>();
  topic.split("/").forEach((level, index) => {
    const start = words.length;
    words.push(...level.split("."));
    if (whole(index)) ends.set(start, words.length);
  });
  let reached = new Set([0]);
  for (const wanted of filter.split(/[./]/)) {
    if (wanted === "#") return true;
    const next = new Set<number>();
    for (const at of reached) {
      if (at === words.length || wanted !== "+" && wanted !== words[at]) continue;
      next.add(at + 1);
      if (wanted === "+" && ends.has(at)) next.add(ends.get(at)!);
    }
    if (next.size === 0) return false;
    reached = next;
  }
  return reached.has(words.length);
}
