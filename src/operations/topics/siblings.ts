/** Finds the topics on which other devices send the same keys as one topic's device. */
import { matches } from "../../topics/filter.ts";
import { visitFields } from "./fields.ts";
import { isLabel, soundsLikePresence } from "./measurements.ts";
import { singleValueOf } from "./message_form.ts";
import { numberOf } from "./values.ts";

export interface TopicPayload {
  readonly topic: string;
  readonly payload: Uint8Array;
}

export interface Siblings {
  readonly filter: string;
  /** What the devices are called, in levels, if their topics do not say it well. */
  readonly name?: string;
}

/** The topics of common devices, which are recognised before a second device has published. */
const KNOWN: readonly Siblings[] = [
  { filter: "zigbee2mqtt/+" },
  { filter: "tele/+/SENSOR", name: "tasmota" },
  { filter: "tele/+/STATE", name: "tasmota_state" },
  { filter: "+/events/rpc", name: "shelly" },
  { filter: "v3/+/devices/+/up", name: "lorawan" },
  { filter: "ie/d/j/simatic/v1/+/dp/r/+/+", name: "siemens" },
  { filter: "weather/loop", name: "weather" },
];

/** Matches a level that says what kind of message this is, and so names no device. */
const KIND = new RegExp(
  "^(|\\$.*|set|get|cmd|cmnd|commands?|bridge|config|availability|lwt|online|info|result|state|status|" +
    "events?|data|telemetry|readings?|values?|sensors?|devices?|up|down|relay|[a-z]+:\\d|" +
    "temperature|temp|humidity|pressure|co2|power|energy|voltage|current|battery|rssi)$",
  "i",
);

/** Returns true for the topic on which a gateway says that it is online, beside those of its devices. */
const isOfGateway = (topic: string) => soundsLikePresence(topic.split("/").slice(1).join("/"));

/** The number of other topics whose payloads are compared. */
const MOST_COMPARED = 200;

/** Returns true if `other` is near enough to `topic` that `siblingsOf` should get it. */
export function isNeighbour(topic: readonly string[], other: string): boolean {
  const levels = other.split("/");
  return levels.length === topic.length &&
    (levels[0] === topic[0] || levels.every((level, i) => i === 0 || level === topic[i]));
}

function fieldNames(payload: Uint8Array): Set<string> {
  const names = new Set<string>();
  visitFields(payload, (name, value) => {
    if (!isLabel(name)) names.add(`${numberOf(value) !== undefined} ${name}`);
  });
  return names;
}

/** The filter of a route may not contain braces, so such a level becomes a wildcard. */
export function filterLevels(topic: string): string[] {
  return topic.split("/").map((level) => /[{}]/.test(level) ? "+" : level);
}

/** A Shelly of the first generation has its name in the second level, and a quantity below it. */
export function isOfShelly(topic: string): boolean {
  return /^shellies\/[^/]*\//.test(topic);
}

/** Returns true if most other topics of a filter carry single values, which have their own table. */
function takesSingleValues(filter: string, own: string, neighbours: readonly TopicPayload[]) {
  const taken = neighbours.filter(({ topic }) =>
    topic !== own && matches(filter, topic) && !isOfGateway(topic)
  ).slice(0, MOST_COMPARED);
  return 2 * taken.filter(singleValueOf).length > taken.length;
}

export function siblingsOf(own: TopicPayload, neighbours: readonly TopicPayload[]): Siblings {
  const known = KNOWN.find(({ filter }) => matches(filter, own.topic));
  if (known !== undefined) return known;
  const levels = filterLevels(own.topic);
  const filterOf = (wild: readonly number[]) =>
    levels.map((level, i) => wild.includes(i) ? "+" : level).join("/");
  if (levels[0] === "spBv1.0" && levels.length > 3) {
    // The filter includes the birth messages, which give the metrics their names.
    return { filter: `spBv1.0/${levels[1]}/#`, name: `sparkplug/${levels[1]}` };
  }
  if (own.topic.startsWith("zigbee2mqtt/bridge/")) return { filter: filterOf([]) };
  if (isOfShelly(own.topic)) return { filter: filterOf([1]) };
  const names = fieldNames(own.payload);
  const free = [...levels.keys()].filter((i) => !KIND.test(levels[i]));
  // A second wildcard would take Zigbee2MQTT's commands and the reports of its bridge.
  const wild = levels[0] === "zigbee2mqtt" ? [] : wildLevels(levels, free, names, neighbours);
  const filter = filterOf(wild.length > 0 || levels.length === 1 ? wild : free.slice(-1));
  if (!takesSingleValues(filter, own.topic, neighbours)) return { filter };
  return { filter: filterOf([]), name: `${levels[0]}/${levels.at(-1)}` };
}

/** Returns those of the `free` levels in which topics with payloads of the same kind differ. */
function wildLevels(
  levels: readonly string[],
  free: readonly number[],
  names: ReadonlySet<string>,
  neighbours: readonly TopicPayload[],
): number[] {
  const others = neighbours.map(({ topic, payload }) => {
    const other = topic.split("/");
    const differing = [...levels.keys()].filter((i) => levels[i] !== other[i]);
    return { payload, differing, isOtherKind: differing.some((i) => KIND.test(other[i])) };
  });
  const alike = others.filter(({ differing, isOtherKind }) =>
    differing.length > 0 && !isOtherKind && differing.every((i) => free.includes(i))
  ).slice(0, MOST_COMPARED).filter(({ payload }) => !fieldNames(payload).isDisjointFrom(names));
  // The first level names a device only if no other level does.
  const below = alike.filter(({ differing }) => differing[0] > 0);
  const lists = (below.length > 0 ? below : alike).map(({ differing }) => differing)
    .sort((a, b) => a.length - b.length || b[0] - a[0]);
  let wild: number[] = [];
  for (const differing of lists) {
    const wider = [...new Set([...wild, ...differing])];
    if (wider.length === wild.length) continue;
    const takesOtherKind = others.some((other) =>
      other.isOtherKind && other.differing.every((i) => wider.includes(i))
    );
    if (wider.length === 1 || !takesOtherKind) wild = wider;
  }
  return wild;
}
