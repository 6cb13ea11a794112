/** Reads Zigbee2MQTT's `bridge/devices`, one device at a time. */
import type { Steps } from "../../../platform/async/steps.ts";
import { isObject } from "../../../platform/json_object.ts";
import {
  type AnnouncedKeys,
  type AnnouncedValue,
  type Announcement,
  inWords,
  itemsOf,
  nameIn,
  objectIn,
  payloadValueIn,
  placed,
  surplusOf,
  topicIn,
  unitIn,
  zigbeeKey,
} from "./announcement.ts";

/** The bits of `access`. */
const [PUBLISHED, SETTABLE] = [1, 2];

/** The list has no classes. These are the ones that Zigbee2MQTT's discovery gives to the names. */
const BINARY_CLASSES = new Map([
  ["battery_low", "battery"],
  ["carbon_monoxide", "carbon_monoxide"],
  ["consumer_connected", "plug"],
  ["contact", "door"],
  ["garage_door_contact", "garage_door"],
  ["gas", "gas"],
  ["moving", "moving"],
  ["noise_detected", "sound"],
  ["occupancy", "occupancy"],
  ["presence", "occupancy"],
  ["rain_status", "moisture"],
  ["smoke", "smoke"],
  ["sos", "safety"],
  ["tamper", "tamper"],
  ["valve_alarm", "problem"],
  ["valve_state", "opening"],
  ["vibration", "vibration"],
  ["water_leak", "moisture"],
  ["window", "window"],
  ["window_open", "window"],
]);

const HAZARD_ALARM = /^(water_leak|gas|smoke|carbon_monoxide)_alarm_[12]$/;

const NUMBER_CLASSES = new Map([["battery", "battery"], ["local_temperature", "temperature"]]);

/** Some models, and all before version 1.35, give these no category. */
const DIAGNOSTIC = /^(linkquality|device_temperature|power_outage_count|test|motor_state)$/;

/** Thermostats have these settings as switches. */
const MODE = /^(window_detection|away_mode|valve_detection|auto_lock|child_lock)$/;

/** Of a light, a switch and the like, these features are values although they can be set. */
const MAIN_FEATURE = /^(state|position|local_temperature)$/;

const COUNTED = /^(k?Wh|m³)$/;

const BYTES_A_STEP = 32 * 1024;
const [QUOTE, BACKSLASH, OPEN, CLOSE] = ['"', "\\", "{", "}"].map((each) => each.charCodeAt(0));

/** Finds the outermost objects of a JSON list, because parsing megabytes at once would delay publishes. */
function* objectsIn(list: Uint8Array): Steps<Uint8Array[]> {
  const objects: Uint8Array[] = [];
  let [depth, start, isText] = [0, 0, false];
  for (let at = 0; at < list.length;) {
    for (const end = Math.min(list.length, at + BYTES_A_STEP); at < end; at++) {
      const byte = list[at];
      if (byte === QUOTE) isText = !isText;
      else if (isText) at += byte === BACKSLASH ? 1 : 0;
      else if (byte === OPEN && depth++ === 0) start = at;
      else if (byte === CLOSE && depth > 0 && --depth === 0 && at > start + 1) {
        objects.push(list.subarray(start, at + 1));
      }
    }
    yield;
  }
  return objects;
}

/** @param parent the light, switch or the like that has `expose` as a feature */
function valueOf(
  topic: string,
  expose: AnnouncedKeys,
  parent?: AnnouncedKeys,
): AnnouncedValue | undefined {
  const { type, property } = expose;
  const hints = isObject(expose.homeassistant) ? expose.homeassistant : {};
  const category = expose.category ?? hints.entityCategory;
  const key = nameIn(expose.name) ?? "";
  const access = typeof expose.access === "number" ? expose.access : 0;
  const isMain = parent ? MAIN_FEATURE.test(key) : key === "state" && type === "binary";
  const isReading = !(access & SETTABLE) || isMain && !MODE.test(`${payloadValueIn(property)}`);
  const isPlain = ["numeric", "binary", "enum", "text"].includes(type as string);
  if (typeof property !== "string" || !isPlain || !(access & PUBLISHED) || !isReading) return;
  if (category === "config" && access & SETTABLE || parent?.category === "config") return;
  const [on, off] = [expose.value_on, expose.value_off].map(payloadValueIn);
  const isBinary = type === "binary" && parent?.type !== "lock" && on !== undefined &&
    off !== undefined;
  const unit = type === "numeric" ? unitIn(expose.unit) : undefined;
  const endpoint = nameIn(expose.endpoint);
  const isTyped = parent !== undefined && key === "state";
  const label = nameIn(isTyped ? parent.label : expose.label) ??
    inWords(isTyped ? nameIn(parent.type) ?? key : key);
  return {
    ...placed(topic, { form: "raw", path: [property] }),
    name: nameIn(`${label} ${endpoint ?? ""}`) ?? "Value",
    unit,
    kind: COUNTED.test(unit ?? "") ? "counter" : undefined,
    isNumber: type === "numeric",
    class: nameIn(hints.deviceClass) ??
      (isBinary ? BINARY_CLASSES : NUMBER_CLASSES).get(key.replace(HAZARD_ALARM, "$1")),
    isDiagnostic: category === "diagnostic" || category === "config" || DIAGNOSTIC.test(key),
    // A garage door's contact is declared the wrong way round, as the discovery corrects.
    binary: !isBinary ? undefined : key === "garage_door_contact" ? { on: false, off: true } : {
      on,
      off,
    },
    isSwitch: isTyped || (access & SETTABLE) !== 0,
    // With its discovery on, Zigbee2MQTT gives each endpoint of a light or a cover a topic of its own.
    ...endpoint && /^(light|cover)$/.test(`${payloadValueIn(parent?.type)}`) &&
      { echoes: [{ topic: `${topic}/${endpoint}`, field: key }] },
  };
}

function announced(device: AnnouncedKeys, base: string, prefix: string): Announcement | undefined {
  const { definition, friendly_name: name } = device;
  const address = nameIn(device.ieee_address);
  const topic = topicIn(name, `${base}/`);
  if (!address || !topic || device.type === "Coordinator") return;
  const values: AnnouncedValue[] = [];
  // Each device that takes updates reports on them.
  const settings = [{ topic, field: "update" }];
  const exposes = isObject(definition) && definition.exposes;
  let surplus = surplusOf(exposes);
  for (const expose of itemsOf(exposes).filter(isObject)) {
    const isGroup = expose.property === undefined;
    if (isGroup) surplus += surplusOf(expose.features);
    for (const each of isGroup ? itemsOf(expose.features).filter(isObject) : [expose]) {
      const value = valueOf(topic, each, isGroup ? expose : undefined);
      if (value) values.push(value);
      else if (typeof each.property === "string") settings.push({ topic, field: each.property });
    }
  }
  return {
    keys: [`${prefix}id/zigbee2mqtt_${address}`, zigbeeKey(topic)],
    name: nameIn(name),
    values,
    surplus,
    settings,
    // The list does not say whether `availability` is on.
    topics: [topic, `${topic}/availability`],
    isOfList: true,
    isRetired: device.disabled === true,
  };
}

/** @param base the topic before `/bridge/devices` */
export function* readDeviceList(list: Uint8Array, base: string): Steps<Announcement[]> {
  const prefix = base.slice(0, base.lastIndexOf("/") + 1);
  const found: Announcement[] = [];
  for (const bytes of yield* objectsIn(list)) {
    const device = objectIn(bytes);
    const announcement = device && announced(device, base, prefix);
    if (announcement) found.push(announcement);
    yield;
  }
  return found;
}
