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
 * Returns true if an ACL topic filter matches `topic`, with `.` treated as a separator like `/`.
 * This is how AMQP sees a topic. For example, `a.b/c` has the three parts `a`, `b` and `c`, and a
 * `+` normally matches one part.
 * @param whole is called with the index of each topic level. If it returns true, one `+` can also
 *   match that entire level, such as `a.b`.
 */
export function matchesKey(filter: string, topic: string, whole: WholeLevels): boolean {
  const words: string[] = [];
  /**
   * Records which entries of `words` came from one topic level, so that one `+` can match them
   * together. For example, the topic `x/a.b` is split into `x`, `a` and `b`. The level `a.b` gives
   * the map entry 1 → 3: its start index and its exclusive end index. The callback `whole` selects
   * the levels to record.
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
