/** Converts an MQTT topic to an AMQP routing key by replacing each `/` with `.`. */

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
 * Converts an AMQP binding key to the narrowest MQTT topic filter that matches at least the same
 * topics. The filter can be wider, because AMQP allows `#` at any position and MQTT only at the
 * end.
 */
export function filterOf(bindingKey: string): string {
  const levels: string[] = [];
  for (const word of bindingKey.split(/[./]/)) {
    levels.push(word === "*" || word !== "#" && /[+#]/.test(word) ? "+" : word);
    if (word === "#") break;
  }
  return levels.join("/");
}
