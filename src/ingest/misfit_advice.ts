/**
 * Explains why a payload value does not fit its SQL column, and finds the setting that would make
 * this one value fit. `offered_advice.ts` decides whether the user is shown that setting.
 */
import { isDeepStrictEqual } from "node:util";
import { pathOf } from "../config/ingest/items.ts";
import {
  type Column,
  type DocumentPath,
  TIME_UNITS,
  type TimeOptions,
} from "../config/ingest/table.ts";
import { numberOf } from "../storage/tables/column_values.ts";
import { timeOfNumber, timeOfText } from "../storage/tables/times.ts";

export interface Advice {
  /** A fixed name for the reason, such as `no_zone`. Each reason has its own counter. */
  readonly kind: string;
  /** False if the value was stored in its column, but may be wrong. */
  readonly lost: boolean;
  readonly reason: string;
  readonly fix: string;
  /**
   * The YAML setting that the user should add to fix the problem. It belongs in the column's
   * definition, or in the ingest route if the problem concerns the whole payload.
   */
  readonly setting: string | null;
}

/** A time further than this from its message's arrival probably has the wrong unit or format. */
export const FAR_MS = 2 * 365 * 86_400_000;

const FORMATS = [
  "%Y%m%d%H%M%S",
  "%y%m%d%H%M%S",
  "%Y%m%d%H%M",
  "%Y%m%dT%H%M%S",
  "%Y%m%d %H%M%S",
  "%Y%m%d",
  "%Y-%m-%dT%H:%M",
  ...["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d/%m/%Y", "%m/%d/%Y", "%d-%m-%Y", "%d %b %Y"]
    .flatMap((date) => [`${date} %H:%M:%S`, `${date} %H:%M`, date]),
  "%y/%m/%d,%H:%M:%S",
];

const OWN_ZONE = "If the device's clock does not show UTC, write its zone, such as Europe/Berlin.";

/** What devices send in place of a reading that they do not have. */
const NO_READING =
  /^\s*(err(or)?\b.*|fail(ed|ure)?|fault|invalid|unavailable|unknown|undefined|n\/?a|null|none|nil|-*)\s*$/i;

const CHECK_SENSOR = "The device sent no valid reading. Check its sensor.";

function lost(kind: string, reason: string, fix: string, setting: string | null = null): Advice {
  return { kind, lost: true, reason, fix, setting };
}

export function adviceForNumber(found: unknown, text: string, path: DocumentPath): Advice {
  const reason = "it is no number";
  if (typeof found === "number" || /^\s*[+-]?(nan|inf|infinity|ovf)\s*$/i.test(text)) {
    return lost("not_finite", "it is no finite number", CHECK_SENSOR);
  }
  if (isNoReading(text)) return lost("not_a_number", reason, CHECK_SENSOR);
  if (typeof found === "string" && numberOf(found.replace(",", ".")) !== null) {
    return lost("decimal_comma", reason, "Let the column read a decimal comma.", "decimal: comma");
  }
  const inner = typeof found === "object" &&
    search(found, (_, value) => typeof value === "number", path);
  if (inner) {
    return lost("nested", reason, "Name one number inside the value.", pathSetting("from", inner));
  }
  return lost("not_a_number", reason, "Store the value as text.", "type: TEXT");
}

function isNoReading(text: string): boolean {
  return text.length <= 64 && NO_READING.test(text);
}

export function adviceForTime(text: string, { source }: Column, receivedMs: number): Advice {
  if (timeOfText(text, { ...source, timeZone: "UTC" }) !== null) {
    const fix = `Give the column a time zone. ${OWN_ZONE}`;
    return lost("no_zone", "it is a time without a zone", fix, "time_zone: UTC");
  }
  const setting = timeSetting(text, source as TimeOptions, receivedMs);
  if (setting !== undefined) return lost("time_format", "it is no time", fixFor(setting), setting);
  if (isNoReading(text)) return lost("not_a_time", "it is no time", "Check the device's clock.");
  if (numberOf(text) === null) {
    const fix = "Give the column a format, or store the value as text.";
    return lost("not_a_time", "it is no time", fix, "type: TEXT");
  }
  const fix = "The device's clock may be unset. If the number is an uptime, store it as a number.";
  return lost("not_an_epoch", "it is a number that gives no plausible year", fix, "type: REAL");
}

export function adviceForFarTime(text: string, { source }: Column, receivedMs: number): Advice {
  const reason = "the time is stored, but lies years from its receipt";
  const setting = timeSetting(text, source as TimeOptions, receivedMs);
  if (setting !== undefined) {
    return { kind: "far_time_format", lost: false, reason, fix: fixFor(setting), setting };
  }
  const fix = "Check the device's clock. If the value is an uptime, store it as a number.";
  const asNumber = numberOf(text) === null ? null : "type: REAL";
  return { kind: "far_time", lost: false, reason, fix, setting: asNumber };
}

function fixFor(setting: string): string {
  if (setting.startsWith("unit")) return "Give the column a unit.";
  return `Give the column a format.${setting.includes("time_zone") ? ` ${OWN_ZONE}` : ""}`;
}

/**
 * Returns the `unit` or `format` setting that gives the time closest to the message's arrival, or
 * undefined if no setting gives a plausible time. A column cannot have both, and keeps its zone.
 */
function timeSetting(text: string, has: TimeOptions, receivedMs: number): string | undefined {
  if (text.length > 64) return undefined;
  const number = numberOf(text);
  let best: string | undefined;
  let least = FAR_MS;
  const attempt = (ms: number | null, setting: string) => {
    const distance = Math.abs((ms ?? Infinity) - receivedMs);
    if (distance < least) {
      best = setting;
      least = distance;
    }
  };
  if (number !== null && has.format === undefined) {
    for (const unit of TIME_UNITS) attempt(timeOfNumber(number, unit), `unit: ${unit}`);
  }
  const { timeZone = "UTC" } = has;
  const zone = has.timeZone === undefined ? ", time_zone: UTC" : "";
  for (const format of has.unit === undefined ? FORMATS : []) {
    attempt(timeOfText(text, { format, timeZone }), `format: "${format}"${zone}`);
  }
  return best;
}

const NO_VALUE = "the payload gives no column a value";

export function adviceForBinary(payload: Uint8Array, topic: string): Advice {
  const fix = "The payload is no text. Name its format, which may be cbor or sparkplug.";
  if (topic.startsWith("spBv1.0/")) return lost("binary", NO_VALUE, fix, "payload: sparkplug");
  // The top three bits of CBOR's first byte are 4 for an array, 5 for a map and 6 for a tag.
  const mayBeCbor = [4, 5, 6].includes(payload[0] >> 5);
  return lost("binary", NO_VALUE, fix, mayBeCbor ? "payload: cbor" : null);
}

/** @param wrapped true if the payload is not a JSON object */
export function adviceForPayload(
  parsed: unknown,
  paths: readonly DocumentPath[],
  wrapped: boolean,
): Advice {
  const reason = NO_VALUE;
  const { payload } = parsed as { payload?: unknown };
  if (Array.isArray(payload) && payload.slice(0, 2).some(isSenml)) {
    return lost("senml", reason, "Let the route read SenML.", "payload: senml");
  }
  const keys = paths.map((path) => path.at(-1));
  const near = search(parsed, (key, value) => keys.includes(key) && value !== null, []);
  const item = near ? near.findIndex((step) => typeof step === "number") : -1;
  if (near && item > 0) {
    const setting = pathSetting("each", near.slice(0, item));
    return lost("array", reason, "Let the route store one row for each item.", setting);
  }
  if (near) {
    const fix = `The payload has the key ${near.at(-1)} in another place. Change that column.`;
    return { kind: "other_path", lost: wrapped, reason, fix, setting: pathSetting("from", near) };
  }
  if (!wrapped) {
    const fix = "Compare the names of the columns with the keys of the payload.";
    return { kind: "no_value", lost: false, reason, fix, setting: null };
  }
  if (typeof payload === "string" && /^[^\s{[]\S* [^\s=]+=\S/.test(payload.slice(0, 4096))) {
    return lost("influx", reason, "Let the route read line protocol.", "payload: influx");
  }
  if (typeof payload === "string" && /^\s*[{[]/.test(payload)) {
    return lost("invalid_json", "the payload is no valid JSON", "Let the device send valid JSON.");
  }
  const setting = `columns: {payload: ${typeof payload === "number" ? "REAL" : "TEXT"}}`;
  return lost("not_an_object", reason, "Add a column for the whole payload.", setting);
}

function isSenml(item: unknown): boolean {
  return typeof item === "object" && item !== null && ("bn" in item || "n" in item);
}

const MOST_SEARCHED = 200;

function search(
  root: unknown,
  matches: (key: string | number, value: unknown) => boolean,
  start: DocumentPath,
): DocumentPath | undefined {
  const open: [unknown, DocumentPath][] = [[root, start]];
  for (const [value, path] of open) {
    if (typeof value !== "object" || value === null) continue;
    for (const [key, inner] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
      if (matches(key, inner)) return [...path, key];
      if (open.length >= MOST_SEARCHED) break;
      open.push([inner, [...path, key]]);
    }
  }
}

/** Returns null for a path that the configuration cannot spell, such as one with a `"` in a key. */
function pathSetting(key: "from" | "each", path: DocumentPath): string | null {
  const text = path.map((step) => {
    if (typeof step === "number") return `[${step}]`;
    return /^\w+$/.test(step) ? `.${step}` : `["${step.slice(0, 100)}"]`;
  }).join("").replace(/^\./, "");
  if (!isDeepStrictEqual(pathOf(text), path) || text.includes("${env:")) return null;
  return `${key}: ${/^[\w.]+$/.test(text) ? text : `'${text.replaceAll("'", "''")}'`}`;
}
