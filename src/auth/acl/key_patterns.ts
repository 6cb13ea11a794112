/**
 * Matches the topic filters of an ACL file against AMQP routing keys. In a routing key, both `/`
 * and `.` of a topic become separators. For example, `home/locks.front` and `home/locks/front` have
 * the same key.
 */

/**
 * Decides whether a single `+` in an ACL filter may match a topic level with dots, such as `a.b`.
 * This matters because AMQP treats `a.b` as two words. `level` is the index of the level.
 */
export type WholeLevels = (level: number) => boolean;

export const EVERY_LEVEL: WholeLevels = () => true;

/** Replaces every `.` in a topic or a filter with the level separator `/`. */
export function splitAtDots(topicOrFilter: string): string {
  return topicOrFilter.replaceAll(".", "/");
}

/**
 * Whether an ACL topic filter matches the AMQP routing key of `topic`. Both `/` and `.` separate
 * words, and a `+` matches one word.
 * @param whole selects the levels, such as `a.b`, that a single `+` may also match
 */
export function matchesKey(filter: string, topic: string, whole: WholeLevels): boolean {
  const words: string[] = [];
  /**
   * The start and end of each topic level that a single `+` may match. Both are indexes into the
   * list of words, and the end is exclusive.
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
