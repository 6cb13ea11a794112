/** A `/` in an MQTT topic is a `.` in a routing key. */

export function keyOf(topic: string): string {
  return topic.replaceAll("/", ".");
}

export function topicOf(key: string): string {
  return key.replaceAll(".", "/");
}

export function isTopic(text: string): boolean {
  return text !== "" && !/[+#\0]/.test(text);
}

/** The narrowest MQTT filter that covers a binding key. A `#` may stand anywhere in a key. */
export function filterOf(bindingKey: string): string {
  const levels: string[] = [];
  for (const word of bindingKey.split(/[./]/)) {
    levels.push(word === "*" || word !== "#" && /[+#]/.test(word) ? "+" : word);
    if (word === "#") break;
  }
  return levels.join("/");
}
