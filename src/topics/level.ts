/** Returns a level of a topic, counted from 1, or null if the topic has fewer. */
export function topicLevel(topic: string, level: number): string | null {
  let start = 0;
  for (let passed = 1; passed < level; passed++) {
    start = topic.indexOf("/", start) + 1;
    if (start === 0) return null;
  }
  const end = topic.indexOf("/", start);
  return end < 0 ? topic.slice(start) : topic.slice(start, end);
}
