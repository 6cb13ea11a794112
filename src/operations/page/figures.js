// Formats numbers, sizes and times for display.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

export function exact(value) {
  return Number.isFinite(value) ? whole.format(value) : "–";
}

export function count(value) {
  return value >= 1_000_000 ? short.format(value) : exact(value);
}

export function some(number, noun) {
  return `${exact(number)} ${noun}${number === 1 ? "" : "s"}`;
}

export function rate(value) {
  return value > 0 && value < 10 ? String(Number(value.toPrecision(2))) : count(value);
}

export function bytes(value) {
  if (!Number.isFinite(value)) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; value >= 1024 && unit < units.length - 1; unit++) value /= 1024;
  return `${unit === 0 || value >= 100 ? exact(value) : Number(value.toFixed(1))} ${units[unit]}`;
}

export function duration(seconds) {
  if (seconds >= 0xffff_ffff) return "forever";
  for (const [unit, size] of [["d", 86_400], ["h", 3_600], ["min", 60]]) {
    if (seconds >= size * 2) return `${exact(Math.floor(seconds / size))} ${unit}`;
  }
  return `${exact(seconds)} s`;
}

const TIME = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
const ofToday = new Intl.DateTimeFormat("en", TIME);
const ofAnotherDay = new Intl.DateTimeFormat("en", { ...TIME, weekday: "short" });

export function clockTime(ms) {
  return (new Date(ms).toDateString() === new Date().toDateString() ? ofToday : ofAnotherDay)
    .format(ms);
}

/** Formats a payload as text, or as hexadecimal bytes if it is binary. */
export function payloadText({ payload, payload_encoding: encoding, payload_cut: cut }) {
  if (payload === undefined) return "";
  const hex = (c) => c.charCodeAt(0).toString(16).padStart(2, "0");
  const text = encoding === "text" ? payload : `hex ${Array.from(atob(payload), hex).join(" ")}`;
  return cut ? `${text}…` : text || "(empty)";
}

/**
 * Returns the delay in milliseconds before a route is polled again. The delay grows with the time
 * that the broker spent on the last response.
 */
export function restAfter(tookMs = 0) {
  return Math.min(200 * tookMs, 10_000 + 20 * tookMs);
}
