/**
 * Matches the topic filters of an ACL file against AMQP routing keys. A topic becomes a routing key
 * by replacing each `/` with `.`, so different topics can have the same key. For example,
 * `home/locks.front` and `home/locks/front` both become `home.locks.front`.
 */

/**
 * A function that returns true if one `+` in an ACL filter may match the whole topic level at index
 * `level`. This matters for a level with dots: in an AMQP routing key, `a.b` is two words, and `+`
 * normally matches only one.
 */
export type WholeLevels = (level: number) => boolean;

export const EVERY_LEVEL: WholeLevels = () => true;

/** Replaces every `.` in a topic or a filter with the level separator `/`. */
export function splitAtDots(topicOrFilter: string): string {
  return topicOrFilter.replaceAll(".", "/");
}

/**
 * Whether an ACL topic filter matches `topic` in its form as an AMQP routing key. Both are split
 * into words at every `/` and `.`, and a `+` matches one word.
 * @param whole returns true for a topic level that one `+` may match even if it has several words,
 *   such as `a.b`
 */
export function matchesKey(filter: string, topic: string, whole: WholeLevels): boolean {
  const words: string[] = [];
  /**
   * Maps the index of a topic level's first word to the index after its last word. It lets one `+`
   * match a level of several words, such as `a.b`. It has only the levels for which `whole` returns
   * true.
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
