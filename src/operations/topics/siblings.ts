/** Finds the topics on which other devices send what one topic's device sends. */
import { matches } from "../../topics/filter.ts";
import { visitFields } from "./fields.ts";
import { isLabel } from "./measurements.ts";
import { numberOf } from "./values.ts";

export interface TopicPayload {
  readonly topic: string;
  readonly payload: Uint8Array;
}

export interface Siblings {
  readonly filter: string;
  /** What the devices are called, if their topics do not say it well. */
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
];

/** Matches a level that says what kind of message this is, and so names no device. */
const KIND = new RegExp(
  "^(|\\$.*|set|get|cmd|cmnd|commands?|bridge|config|availability|lwt|online|info|result|state|status|" +
    "events?|data|telemetry|readings?|values?|sensors?|devices?|up|down|relay|[a-z]+:\\d|" +
    "temperature|temp|humidity|pressure|co2|power|energy|voltage|current|battery|rssi)$",
  "i",
);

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

export function siblingsOf(own: TopicPayload, neighbours: readonly TopicPayload[]): Siblings {
  const known = KNOWN.find(({ filter }) => matches(filter, own.topic));
  if (known !== undefined) return known;
  // The filter of a route may not contain braces, so such a level becomes a wildcard.
  const levels = own.topic.split("/").map((level) => /[{}]/.test(level) ? "+" : level);
  const filterOf = (wild: readonly number[]) =>
    levels.map((level, i) => wild.includes(i) ? "+" : level).join("/");
  if (levels[0] === "spBv1.0" && levels.length > 3) {
    // The filter includes the birth messages, which give the metrics their names.
    return { filter: `spBv1.0/${levels[1]}/#`, name: `sparkplug_${levels[1]}` };
  }
  if (own.topic.startsWith("zigbee2mqtt/bridge/")) return { filter: filterOf([]) };
  if (levels[0] === "shellies" && levels.length > 2) return { filter: filterOf([1]) };
  const names = fieldNames(own.payload);
  // A bare value is named by the last level, unless the level before it does that.
  const isNamedLast = names.has("true payload") && levels.length > 2 && !KIND.test(levels.at(-2)!);
  const free = [...levels.keys()].filter((i) =>
    !KIND.test(levels[i]) && !(isNamedLast && i === levels.length - 1)
  );
  // A second wildcard would take Zigbee2MQTT's commands and the reports of its bridge.
  const wild = levels[0] === "zigbee2mqtt" ? [] : wildLevels(levels, free, names, neighbours);
  if (wild.length > 0 || levels.length === 1) return { filter: filterOf(wild) };
  return { filter: filterOf(free.slice(-1)) };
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
