/**
 * Matches the topic filters of an ACL file against AMQP routing keys. In a routing key, both `/`
 * and `.` of a topic become separators. For example, `home/locks.front` and `home/locks/front` have
 * the same key.
 */

/**
 * A topic level with dots, such as `a.b`, becomes several words in an AMQP routing key. This
 * function returns true if one `+` in a filter may match all words of the level with the given
 * index.
 */
export type WholeLevels = (level: number) => boolean;

export const EVERY_LEVEL: WholeLevels = () => true;

/** Replaces every `.` in a topic or a filter with the level separator `/`. */
export function splitAtDots(topicOrFilter: string): string {
  return topicOrFilter.replaceAll(".", "/");
}

/**
 * Whether an ACL topic filter matches the AMQP routing key of `topic`, in which dots also separate
 * words. A `+` matches one word. It can also match a complete topic level with dots, if `whole`
 * returns true for that level.
 */
export function matchesKey(filter: string, topic: string, whole: WholeLevels): boolean {
  const words: string[] = [];
  /**
   * The topic levels that one `+` may match completely. Each entry maps the index of the level's
   * first word to the index after its last word.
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
