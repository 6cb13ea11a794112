import { levelEnd } from "./filter.ts";

/** The topic level that marks a dead letter. Configured filters must not contain it. */
export const DEAD_LETTER_LEVEL = "__dlq";

export const DEAD_LETTER_SUFFIX = "__dlq";

/** Returns the queue of a channel of dead letters, and any other name as it is. */
export function withoutDeadLetterSuffix(channel: string): string {
  return channel.endsWith(DEAD_LETTER_SUFFIX)
    ? channel.slice(0, -DEAD_LETTER_SUFFIX.length)
    : channel;
}

/** `jobs/#` gives `jobs/__dlq/#`, and `jobs/+` gives `jobs/+/__dlq`. */
export function deadLetterFilter(queueFilter: string): string {
  return queueFilter.endsWith("#")
    ? `${queueFilter.slice(0, -1)}${DEAD_LETTER_LEVEL}/#`
    : `${queueFilter}/${DEAD_LETTER_LEVEL}`;
}

/**
 * `topic` must match `queueFilter`. The result is allowed to have more levels than
 * `limits.max_topic_levels`.
 */
export function deadLetterTopic(queueFilter: string, topic: string): string {
  if (!queueFilter.endsWith("#")) return `${topic}/${DEAD_LETTER_LEVEL}`;
  let at = 0;
  for (let mark = levelEnd(queueFilter, 0); mark < queueFilter.length;) {
    at = levelEnd(topic, at) + 1;
    mark = levelEnd(queueFilter, mark + 1);
  }
  // The topic ends just before the "#", which also matches its parent level.
  if (at > topic.length) return `${topic}/${DEAD_LETTER_LEVEL}`;
  return `${topic.slice(0, at)}${DEAD_LETTER_LEVEL}/${topic.slice(at)}`;
}

/** Returns a dead letter's original topic, even if the queue's filter has changed since. */
export function jobTopic(queueFilter: string, movedTopic: string): string {
  const levels = movedTopic.split("/");
  const expected = queueFilter.split("/").indexOf("#");
  const at = levels[expected] === DEAD_LETTER_LEVEL
    ? expected
    : levels.lastIndexOf(DEAD_LETTER_LEVEL);
  return levels.filter((_, i) => i !== at).join("/");
}

/**
 * Returns filters that together match the dead letters of all jobs that `filter` matches, whichever
 * filter their queue has had.
 */
export function deadLetterFiltersOf(filter: string): string[] {
  const levels = filter.split("/");
  const places = levels.at(-1) === "#" ? levels.length - 1 : levels.length + 1;
  const moved = (_: unknown, at: number) => levels.toSpliced(at, 0, DEAD_LETTER_LEVEL).join("/");
  return [filter, ...Array.from({ length: places }, moved)];
}

export function hasDeadLetterLevel(filter: string): boolean {
  for (let at = 0; at <= filter.length;) {
    const end = levelEnd(filter, at);
    if (end - at === DEAD_LETTER_LEVEL.length && filter.startsWith(DEAD_LETTER_LEVEL, at)) {
      return true;
    }
    at = end + 1;
  }
  return false;
}
