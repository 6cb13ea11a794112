/** Converts between MQTT topics and AMQP routing keys. A `/` in a topic is a `.` in a key. */

export function keyOf(topic: string): string {
  return topic.replaceAll("/", ".");
}

export function topicOf(key: string): string {
  return key.replaceAll(".", "/");
}

export function isTopic(text: string): boolean {
  return text !== "" && !/[+#\0]/.test(text);
}

/**
 * Returns the narrowest MQTT filter that covers a binding key. Unlike a filter, a key may have a
 * `#` at any position.
 */
export function filterOf(bindingKey: string): string {
  const levels: string[] = [];
  for (const word of bindingKey.split(/[./]/)) {
    levels.push(word === "*" || word !== "#" && /[+#]/.test(word) ? "+" : word);
    if (word === "#") break;
  }
  return levels.join("/");
}
