/** Guesses what the levels of a topic say about the device that sends on it. */
import { readSparkplugTopic } from "../../ingest/payloads/sparkplug_topic.ts";

/** Matches a level that says what a message is, and not whose. */
const GENERIC =
  /^(state|status\d*|value|values|data|json|telemetry|tele|readings?|measurements?|metrics|sensors?|binary_sensor|events?|rpc|up|uplink|join|result|info\d*|loop|attributes|config|v)$/i;

/** Matches a level that ends in a MAC address, a UUID or another long number. */
const SERIAL = /(^|[^\da-z])(0x)?(?=[a-f]*\d)[\da-f]{6,}$|[\da-f]{2}([:-][\da-f]{2}){5}$|\d{8}$/i;
const LONGEST_SERIAL = 80;

/** Matches the relays, strings and phases of one device. */
const CHANNEL = /^(\d|\w+:\d+|(l|phase_?)[123abc])$/i;

const COMMAND = /^(cmnd|cmd|commands?|set|get|downlink|requests?|responses?|reply|replies)$/i;

/** Announcements describe devices, and are none. A bridge may have given them a prefix. */
const ANNOUNCEMENT =
  /(^|\/)(homeassistant(\/[^/]*){0,3}\/config$|bridge\/devices$|(tasmota\/discovery|shellies\/announce|zigbee2mqtt\/bridge\/(?!state$)\w+)(\/|$))/;

export const isGeneric = (level: string) => GENERIC.test(level);
export const isChannel = (level: string) => CHANNEL.test(level);
export const isSerial = (level: string) => level.length <= LONGEST_SERIAL && SERIAL.test(level);

function isCommand(levels: readonly string[]): boolean {
  const [before, last] = [levels.at(-2), levels.at(-1)];
  // A Shelly is called on `rpc` and reports on `events/rpc`. Victron is written to on `W`,
  // and a vehicle of VDA 5050 gets its `order`.
  return levels.some((level) => COMMAND.test(level)) || last === "rpc" && before !== "events" ||
    /^(order|instantActions)$/.test(last!) && /^v\d/.test(levels.at(-4) ?? "") ||
    levels.includes("down") && levels.includes("devices") ||
    /^[RW]$/.test(levels[0]) && isSerial(levels[1] ?? "");
}

/** Returns false for announcements, Sparkplug's commands and the broker's own topics. */
export function mayBeOfDevice(topic: string): boolean {
  if (/^\$|\/\$SYS\/|(^|\/)spBv1\.0\/STATE\//.test(topic) || ANNOUNCEMENT.test(topic)) return false;
  return readSparkplugTopic(topic).kind !== "CMD";
}

/** Also returns false for commands and Home Assistant's topics, which count only if they are announced. */
export function seemsOfDevice(topic: string): boolean {
  if (!mayBeOfDevice(topic)) return false;
  const levels = topic.split("/");
  return readSparkplugTopic(topic).kind !== undefined ||
    !levels.includes("homeassistant") && !isCommand(levels);
}

/** A leading slash is part of the first level. Tasmota answers on `stat/`, and reports on `tele/`. */
export function levelsOf(topic: string): string[] {
  const [slashes] = /^\/*/.exec(topic)!;
  const levels = topic.slice(slashes.length).split("/");
  return levels.map((level, i) => (i === 0 ? slashes : "") + (level === "stat" ? "tele" : level));
}

/** Returns how many levels are left without the generic ones at the end. One always is. */
export function namingDepth(levels: readonly string[]): number {
  return Math.max(1, 1 + levels.findLastIndex((level) => !isGeneric(level)));
}

/** Returns how many first levels the topics have in common. */
export function sharedDepth(topics: readonly string[]): number {
  const [first, ...others] = topics.map(levelsOf);
  const depth = first.findIndex((level, i) => others.some((other) => other[i] !== level));
  return depth < 0 ? first.length : depth;
}
