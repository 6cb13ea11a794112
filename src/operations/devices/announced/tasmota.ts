/** Reads the two messages with which Tasmota announces a device. */
import { isObject } from "../../../platform/json_object.ts";
import { BARE_FIELD, type FieldPath } from "../../../topics/descriptions.ts";
import {
  type AnnouncedKeys,
  type AnnouncedValue,
  type Announcement,
  itemsOf,
  macKey,
  MOST_VALUES,
  nameIn,
  payloadValueIn,
  placed,
  topicIn,
} from "./announcement.ts";

/** The units of fields that mean the same in each of Tasmota's drivers. */
const UNITS: readonly (readonly [RegExp, string])[] = [
  [/^(Humidity|Moisture)$/, "%"],
  [/^Illuminance$/, "lx"],
  [/^(CarbonDioxide|eCO2)$/, "ppm"],
  [/^Weight$/, "kg"],
  [/^TVOC$/, "ppb"],
  [/^(PM|CF)(1|2\.5|4|10)$/, "µg/m³"],
];

/** The script of a meter reader may use these names with any unit, so they count only in `METERS`. */
const ELECTRIC_UNITS: readonly (readonly [RegExp, string])[] = [
  [/^(Total|Today|Yesterday|TotalTariff|(Im|Ex)port(Active|Tariff))$/, "kWh"],
  [/^(Active)?Power$/, "W"],
  [/^ApparentPower$/, "VA"],
  [/^ReactivePower$/, "var"],
  [/^Voltage$/, "V"],
  [/^Current$/, "A"],
  [/^Frequency$/, "Hz"],
];
const METERS = /^(ENERGY|INA\d+(-\w+)?)$/;

const DIAGNOSTIC = /^(ESP32\.|.*\.(Id|TotalStartTime|Period)$)/;
const DEEPEST = 4;
const LONGEST_KEY = 48;

/** The values of `rl` for a relay and a light. */
const RELAYS = new Map<unknown, string>([[1, "Relay"], [2, "Light"]]);

function* leavesOf(part: unknown, path: FieldPath): Iterable<[FieldPath, unknown]> {
  if (`${path.at(-1)}`.length > LONGEST_KEY) return;
  if (typeof part !== "object" || part === null) return yield [path, part];
  if (path.length === DEEPEST) return;
  for (const [step, each] of Array.isArray(part) ? part.entries() : Object.entries(part)) {
    yield* leavesOf(each, [...path, step]);
  }
}

/** Makes no paths, so that it is quick for a huge sample. */
function countLeaves(part: unknown, depth: number): number {
  if (typeof part !== "object" || part === null) return 1;
  if (depth === DEEPEST) return 0;
  const items = Array.isArray(part) ? part : Object.values(part);
  return items.reduce((sum, each) => sum + countLeaves(each, depth + 1), 0);
}

function unitOf([group]: FieldPath, key: string, sample: AnnouncedKeys): string | undefined {
  const { TempUnit: letter, PressureUnit: pressure } = sample;
  if (/^(Temperature|DewPoint|HeatIndex)$/.test(key)) {
    return letter === "C" || letter === "F" ? `°${letter}` : undefined;
  }
  if (/^(Sea)?Pressure$/.test(key)) return nameIn(pressure, 8);
  const units = METERS.test(`${group}`) ? ELECTRIC_UNITS : UNITS;
  return units.find(([names]) => names.test(key))?.[1];
}

/** @param sample a message of the topic, as `sensors` has it */
function sensorsOf(topic: string, sample: AnnouncedKeys): AnnouncedValue[] {
  const groups = Object.entries(sample).filter(([, group]) => isObject(group));
  const leaves = groups.values().flatMap(([name, group]) => leavesOf(group, [name]))
    .take(MOST_VALUES).toArray();
  const isNamedByGroup = groups.filter(([name]) => name !== "ESP32").length > 1;
  return leaves.map(([path, value]) => {
    const key = path.findLast((step) => typeof step === "string")!;
    const place = placed(topic, { form: "raw", path });
    const unit = unitOf(path, key, sample);
    const isCounted = unit === "kWh" && key !== "Yesterday";
    const steps = path.slice(isNamedByGroup || path[0] === "ESP32" ? 0 : 1);
    return {
      ...place,
      name: nameIn(steps.map((step) => typeof step === "number" ? step + 1 : step).join(" ")) ??
        "Value",
      unit,
      kind: isCounted ? "counter" : undefined,
      isNumber: typeof value === "number",
      isDiagnostic: DIAGNOSTIC.test(place.field) || typeof value !== "number",
    };
  });
}

function relaysOf(config: AnnouncedKeys, tele: string, stat: string): AnnouncedValue[] {
  const [off = "OFF", on = "ON"] = itemsOf(config.state).map(payloadValueIn);
  const relays = itemsOf(config.rl);
  const isAlone = relays.filter(Boolean).length === 1;
  return relays.flatMap((type, i) => {
    const noun = RELAYS.get(type);
    if (noun === undefined) return [];
    // `SetOption26` numbers a single relay too, and is not announced.
    const keys = isAlone ? ["POWER", `POWER${i + 1}`] : [`POWER${i + 1}`];
    const own = nameIn(itemsOf(config.fn)[i]);
    const isNamed = own !== undefined && own !== config.dn && !/^Tasmota\d*$/.test(own);
    return {
      ...placed(`${tele}STATE`, { form: "raw", path: [keys[0]] }),
      name: isNamed ? own : isAlone ? noun : `${noun} ${i + 1}`,
      binary: { on, off },
      isSwitch: true,
      echoes: keys.flatMap((field) => [
        { topic: `${tele}STATE`, field },
        { topic: `${stat}RESULT`, field },
        { topic: stat + field, field: BARE_FIELD },
      ]).slice(1),
    };
  });
}

/** Inputs that are detached from the relays, such as a door contact, have a mode in `swc`. */
function switchesOf(config: AnnouncedKeys, tele: string, stat: string): AnnouncedValue[] {
  const [off = "OFF", on = "ON"] = itemsOf(config.state).map(payloadValueIn);
  return itemsOf(config.swc).flatMap((mode, i) => {
    const name = nameIn(itemsOf(config.swn)[i]) ?? `Switch${i + 1}`;
    return typeof mode !== "number" || mode < 0 ? [] : {
      ...placed(`${tele}SENSOR`, { form: "raw", path: [name] }),
      name,
      binary: { on, off },
      // Its name does not say whether it rests at on or off.
      isSwitch: true,
      // The other modes send actions such as `TOGGLE`.
      echoes: mode === 1 || mode === 2 ? [{ topic: `${stat}RESULT`, field: `${name}.Action` }] : [],
    };
  });
}

/**
 * @param sensors undefined if the device has not sent that message
 * @param prefix the levels before `tasmota/discovery`
 */
export function readTasmota(
  config: AnnouncedKeys,
  sensors: AnnouncedKeys | undefined,
  prefix: string,
): Announcement | undefined {
  const [mac, own, host, pattern] = [config.mac, config.t, config.hn, config.ft]
    .map((each) => topicIn(each, ""));
  const [, stat, tele] = itemsOf(config.tp).slice(0, 3).map((level) => {
    const parts = { prefix: topicIn(level, ""), topic: own, hostname: host, id: mac?.slice(-6) };
    const whole = pattern?.replace(
      /%(prefix|topic|hostname|id)%/g,
      (_, name: keyof typeof parts) => parts[name] ?? "",
    );
    return topicIn(whole?.replace(/\/?$/, "/"), prefix);
  });
  if (!mac || !own || !stat || !tele) return undefined;
  const sleeps = config.dslp === 1 || config.dslp === true;
  const status = {
    ...placed(`${tele}LWT`, { form: "raw", path: [BARE_FIELD] }),
    online: payloadValueIn(config.onln) ?? "Online",
    offline: payloadValueIn(config.ofln) ?? "Offline",
  };
  const name = nameIn(config.dn);
  const sample = isObject(sensors?.sn) ? sensors.sn : {};
  const measured = sensorsOf(`${tele}SENSOR`, sample);
  return {
    keys: [prefix + macKey(nameIn(mac) ?? "")],
    name: name === undefined || name === "Tasmota" ? nameIn(own) : name,
    values: [
      ...measured,
      ...relaysOf(config, tele, stat),
      ...switchesOf(config, tele, stat),
    ],
    surplus: measured.length < MOST_VALUES
      ? 0
      : countLeaves(Object.values(sample).filter(isObject), 0) - MOST_VALUES,
    topics: ["LWT", "STATE", "SENSOR"].map((level) => tele + level),
    availability: sleeps ? undefined : { statuses: [status], mode: "all" },
    sleeps,
  };
}
