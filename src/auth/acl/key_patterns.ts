/**
 * The filters of an ACL file, read as patterns of AMQP routing keys. A key has a word for each level of its
 * topic, and more where a level contains dots: `home/locks.front` has the key of `home/locks/front`.
 */

/** Says whether the `+` of a filter may stand for all words of the topic's level with this index. */
export type WholeLevels = (level: number) => boolean;

export const EVERY_LEVEL: WholeLevels = () => true;

/** Turns every dot of a topic or a filter into a level separator. */
export function splitAtDots(topicOrFilter: string): string {
  return topicOrFilter.replaceAll(".", "/");
}

/** Whether `filter` matches the key of `topic`. A `+` stands for one word, or for one of the `whole` levels. */
export function matchesKey(filter: string, topic: string, whole: WholeLevels): boolean {
  const words: string[] = [];
  /** Maps the first word of a level that may be taken whole to the word behind that level. */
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
