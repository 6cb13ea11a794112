// Formats numbers, sizes and times for display.
import { mostDecimals, withFewDecimals } from "../src/platform/text/digits.ts";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

export function exact(value: number | undefined): string {
  return Number.isFinite(value) ? whole.format(value!) : "–";
}

export function count(value = NaN): string {
  return value >= 1_000_000 ? short.format(value) : exact(value);
}

export function some(number: number, noun: string, plural = `${noun}s`): string {
  return `${exact(number)} ${number === 1 ? noun : plural}`;
}

export function rate(value = NaN): string {
  return value > 0 && value < 10 ? String(Number(value.toPrecision(2))) : count(value);
}

export function bytes(value = NaN): string {
  if (!Number.isFinite(value)) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; value >= 1024 && unit < units.length - 1; unit++) value /= 1024;
  return `${unit === 0 || value >= 100 ? exact(value) : Number(value.toFixed(1))} ${units[unit]}`;
}

/** Formats an estimated size. */
export function roughBytes(value: number): string {
  return `about ${bytes(value).replace(/(?<=\d\d)\.\d/, "")}`;
}

export function duration(seconds: number): string {
  if (seconds >= 0xffff_ffff) return "forever";
  for (const [unit, size] of [["d", 86_400], ["h", 3_600], ["min", 60]] as const) {
    if (seconds >= size * 2) return `${exact(Math.floor(seconds / size))} ${unit}`;
  }
  return `${exact(seconds)} s`;
}

/** Formats a duration to the second, as `2 h 59 min 5 s`, and a short one more finely. */
export function exactDuration(ms: number): string {
  if (ms < 10_000) return `${Math.round(ms) / 1_000} s`;
  const s = Math.round(ms / 1_000);
  return Object.entries({ d: s / 86_400, h: s / 3_600 % 24, min: s / 60 % 60, s: s % 60 })
    .flatMap(([unit, amount]) => amount < 1 ? [] : `${Math.floor(amount)} ${unit}`).join(" ");
}

const TIME = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" } as const;
const ofToday = new Intl.DateTimeFormat("en", TIME);
const ofAnotherDay = new Intl.DateTimeFormat("en", { ...TIME, weekday: "short" });

export function clockTime(ms: number): string {
  return (new Date(ms).toDateString() === new Date().toDateString() ? ofToday : ofAnotherDay)
    .format(ms);
}

const SECONDS = { ...TIME, second: "2-digit" } as const;
const DAY = { month: "short", day: "numeric" } as const;
const ofAnyDay = new Intl.DateTimeFormat("en", { ...SECONDS, ...DAY, year: "numeric" });
const ofThisYear = new Intl.DateTimeFormat("en", { ...DAY, ...TIME, weekday: "short" });
const withSeconds = new Intl.DateTimeFormat("en", SECONDS);
const dayOnly = new Intl.DateTimeFormat("en", DAY);
const monthOnly = new Intl.DateTimeFormat("en", { month: "short", year: "numeric" });

export function fullTime(time: number | string): string {
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? "–" : ofAnyDay.format(date);
}

/** Formats a time to the minute, with as much of its date as differs from that of `now`. */
export function dayAndTime(ms: number, now: number): string {
  const [date, today] = [new Date(ms), new Date(now)];
  if (date.toDateString() === today.toDateString()) return `today ${ofToday.format(ms)}`;
  return (date.getFullYear() === today.getFullYear() ? ofThisYear : PERIOD_FORMATS.hour).format(ms);
}

export const localZone = ofToday.resolvedOptions().timeZone;

/** Formats a local time as `2026-03-01T14:00:05`. */
export function localTime(ms: number): string {
  return new Date(ms - 60_000 * new Date(ms).getTimezoneOffset()).toISOString().slice(0, 19);
}

const PERIOD_FORMATS = {
  hour: new Intl.DateTimeFormat("en", { ...DAY, ...TIME, weekday: "short", year: "numeric" }),
  day: new Intl.DateTimeFormat("en", { ...DAY, weekday: "short", year: "numeric" }),
  month: new Intl.DateTimeFormat("en", { month: "long", year: "numeric" }),
};

/** Names the hour, day or month that has the time `ms`. */
export function periodText(period: keyof typeof PERIOD_FORMATS, ms: number): string {
  return PERIOD_FORMATS[period].format(ms).replace(/:\d\d$/, ":00");
}

/** Formats a label of a time axis whose labels are `stepMs` apart. */
export function axisTime(ms: number, stepMs: number): string {
  if (stepMs < 60_000) return withSeconds.format(ms);
  const time = ofToday.format(ms);
  const year = new Date(ms).getFullYear();
  const days = stepMs / 86_400_000;
  if (days >= 28) return days >= 365 ? String(year) : monthOnly.format(ms);
  if (days < 1 && time !== "00:00") return time;
  return dayOnly.format(ms) +
    (year === new Date().getFullYear() ? "" : ` ’${String(year).slice(2)}`);
}

export function waited(seconds: number): string {
  return seconds < 1 ? "–" : duration(seconds);
}

/** Removes the digits that binary arithmetic, or a device's 32-bit number, has added. */
function withoutNoise(value: number): number {
  const rounded = Number(value.toPrecision(15));
  if (Math.fround(value) !== value || rounded === value && String(value).length < 12) {
    return rounded;
  }
  for (let digits = 1;; digits++) {
    const short = Number(value.toPrecision(digits));
    if (Math.fround(short) === value) return short;
  }
}

/** Returns the largest number of decimal places that one of the readings has. */
export function decimalsOf(readings: readonly number[]): number {
  return [...new Set(readings)].reduce((most, value) => {
    const [digits, exponent] = withoutNoise(value).toExponential().split("e");
    return Math.max(most, Math.min(20, (digits.split(".")[1]?.length ?? 0) - Number(exponent)));
  }, 0);
}

/**
 * Formats a measured value of any size.
 * @param decimals the decimal places of the readings, for a value that was computed from them
 */
export function measured(value: number | null | undefined, decimals?: number): string {
  if (typeof value !== "number") return "–";
  const size = Math.abs(value);
  if (size >= 1e15 || size > 0 && size < 1e-6 && decimals === undefined) {
    return value.toExponential(3);
  }
  const places = decimals ?? decimalsOf([value]);
  return (Number(value.toFixed(places)) || 0).toLocaleString("en", {
    minimumFractionDigits: places,
    maximumFractionDigits: places,
  });
}

/** Is like `measured`, without the decimals beyond six significant digits. */
export function inLegend(value: number | null | undefined, decimals?: number): string {
  if (typeof value !== "number") return measured(value);
  const isShort = (decimals ?? decimalsOf([value])) <= mostDecimals(value);
  return isShort ? measured(value, decimals) : measured(withFewDecimals(value));
}

/** Is like `inLegend`, but keeps a reading of up to eight decimals whole, such as a latitude. */
export function inHeadline(value: number | null | undefined, decimals?: number): string {
  const isShort = typeof value === "number" && value === Number(value.toFixed(8));
  return (isShort ? measured : inLegend)(value, decimals);
}

/** How long a channel, a table or a rollup keeps its data. */
export interface Retention {
  readonly period_ms: number | null;
  /** For example `keeps rows for 30d (default retention_period)`. */
  readonly says: string;
}

/** Shortens the words of a retention for a cell, to `30d (default)`. */
export function keptFor(retention: Retention | null): string {
  return retention?.says.replace(/^keeps .*? (for |with |(?=until ))/, "")
    .replace("their room", "room").replace(/ \((no )?\w+\)/g, "")
    .replace(/\(default \w+\)/g, "(default)") ?? "no time limit";
}

/** The fields with which a route describes a payload. They are missing if it may not be shown. */
export interface Payload {
  readonly payload?: string;
  readonly payload_encoding?: "text" | "base64";
  readonly payload_cut?: boolean;
}

/** Formats a payload as text, or as hexadecimal bytes if it is binary. */
export function payloadText({ payload, payload_encoding: encoding, payload_cut: cut }: Payload) {
  if (payload === undefined) return "";
  const hex = (c: string) => c.charCodeAt(0).toString(16).padStart(2, "0");
  const text = encoding === "text" ? payload : `hex ${Array.from(atob(payload), hex).join(" ")}`;
  return cut ? `${text}…` : text || "(empty)";
}

/** Formats a payload for reading. JSON is indented, and each value keeps its spelling. */
export function wholePayload(message: Payload): string {
  const text = payloadText(message);
  try {
    if (typeof JSON.parse(text) !== "object") return text;
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, 16))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return (depth++, token + line());
    if (token === "}" || token === "]") return (depth--, line() + token);
    return token === "," ? `,${line()}` : token === ":" ? ": " : token.trim();
  });
}

/**
 * Returns the delay in milliseconds before a route is polled again. The delay grows with the time
 * that the broker spent on the last response.
 */
export function restAfter(tookMs = 0): number {
  return Math.min(200 * tookMs, 10_000 + 20 * tookMs);
}
