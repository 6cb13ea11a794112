/** Guesses whether unannounced messages come from Zigbee2MQTT, whose base topic can be changed. */
export function looksLikeZigbee(topics: readonly string[], fields: readonly string[]): boolean {
  return topics.some((topic) => /zigbee2mqtt/i.test(topic)) || fields.includes("linkquality");
}
