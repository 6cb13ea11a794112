/** Tells by a field's name and times how a person wants to see it. The page uses this file too. */

/** Matches a number that dates or counts a message, so that its mean means nothing. */
const LABEL =
  /(^|[._])(bt|ts|tst|time|timestamp|uptime|uptimesec|(seq|sequence)(_?(no|num|number))?|seen|at|version|f_?cnt|f_?port)$/i;

const IDENTIFIER =
  /(^|[._])((dev|device|sensor|node|chip|msg|message|u|uu)?id|(dev)?(eui|addr)|address|mac|imei|serial(_?(no|number))?)$|^(channel|model|protocol|node|device|sn)$/i;

/** Matches a name that may be a time or a temperature. */
const DOUBTFUL = /(^|[._])t$/;

/** Matches what a device says about itself. */
const HOUSEKEEPING =
  /batt|linkquality|rssi|heap|calibration|outage|voltage$|(^|[._])(lqi|snr|signal|wifi|update|device|sys|settings|color|channel)([._]|\d*$)/i;

const COUNTER = /(total|yesterday|today|energy|count)$/i;

const FAVOURITES = [
  /(^|[._])a?power$/i,
  /(^|[._])(temperature|temp|celsius|outTemp(_[CF])?)$/i,
  /(^|[._])((out)?humidity|pressure|co2|value|v)$/i,
];

/** No shorter pause counts as silence. */
export const SHORTEST_SILENCE_MS = 600_000;

/** The silence of a device with too few rows to have a habit. Many report only once a day. */
const UNKNOWN_SILENCE_MS = 25 * 3_600_000;

/** Returns true for a field that names something, even if it does so by a number. */
export function isIdentifier(name: string): boolean {
  return IDENTIFIER.test(name) || /[a-z]I[dD]$/.test(name);
}

export function isLabel(name: string): boolean {
  return LABEL.test(name) || isIdentifier(name);
}

/** A device whose time is further than this from the broker's has no clock to plot by. */
export const CLOCK_SLACK_MS = 86_400_000;

/** Returns true for a number, also a quoted one, that is about the Unix time `atMs` in any unit. */
export function isTimeOfReceipt(value: unknown, atMs: number): boolean {
  const number = Number(value);
  // On a broker whose clock stands in 1970, every small reading would pass.
  return number >= 1e9 &&
    [1e3, 1, 1e-3, 1e-6].some((unit) => Math.abs(number * unit - atMs) <= CLOCK_SLACK_MS);
}

/** Returns true for a quantity that people buy a device for, such as a temperature. */
export function isFavourite(name: string): boolean {
  return rankOf(name) < FAVOURITES.length;
}

/** Returns true for a number that is seldom what a device is for, such as its battery. */
export function isSideline(name: string): boolean {
  return rankOf(name) > FAVOURITES.length;
}

/** Returns true for a name that a counter often has. */
export function soundsLikeCounter(name: string): boolean {
  return COUNTER.test(name) || /energy|total|counter|consumption|meter$|wh$|m3$|pulses/i.test(name);
}

/** Returns true for the name of a quantity that may rise for a while, but counts nothing. */
export function soundsLikeMeasurement(name: string): boolean {
  return /temp|celsius|humid|pressure|co2|power|kw$|volt|current|batt|level|yesterday/i.test(name);
}

/** Returns true for the name of a text that is worth a timeline, unlike a model or an address. */
export function soundsLikeState(name: string): boolean {
  return /state|status|mode$|action|contact|door|alarm|power\d*$|^(payload|value|v)$/i.test(name);
}

/** Returns true for the name of a whole number that stands for a state, and measures nothing. */
export function soundsLikeCode(name: string): boolean {
  return /(state|status|mode|alarm|error|fault|code)$/i.test(name);
}

/** Returns true for the last level of a topic on which a device says whether it is there. */
export function soundsLikePresence(level: string): boolean {
  return /^(status|lwt|availability|online|\$state)$/i.test(level);
}

/** Returns true for the state of a device that has nothing to do or to tell. */
export function soundsLikeRest(state: string): boolean {
  return /^(off|false|0|no|closed?|idle|stop(ped)?|ok|normal|online|clear|locked)$/i.test(state);
}

/** A silence is so many times longer than nine tenths of a device's pauses. */
const SILENCE_FACTOR = 5;
const placeOfLongUsual = (pauses: number) => Math.floor(0.9 * (pauses - 1));

/** Messages within a second are one report. */
export const SHORTEST_PAUSE_MS = 1_000;
const FEWEST_PAUSES = 3;

/** Returns the longest pause between two readings that is no silence, for a device with these. */
export function longestUsualPause(pauses: readonly number[]): number {
  return SILENCE_FACTOR * pauses.toSorted((a, b) => a - b)[placeOfLongUsual(pauses.length)];
}

/** Returns the longest pause that is no silence, for a device that has reported at these rising times. */
export function silenceAfter(times: readonly number[]): number {
  const pauses = times.slice(1).map((each, i) => each - times[i])
    .filter((ms) => ms >= SHORTEST_PAUSE_MS);
  const longest = pauses.length < FEWEST_PAUSES ? UNKNOWN_SILENCE_MS : longestUsualPause(pauses);
  return Math.max(SHORTEST_SILENCE_MS, longest);
}

/** Compares a pause with `silenceAfter(times)`. It sorts nothing, since a timeline asks for each reading. */
export function isSilence(pauseMs: number, times: readonly number[]): boolean {
  if (pauseMs <= SHORTEST_SILENCE_MS) return false;
  let pauses = 0;
  let farShorter = 0;
  for (let i = 1; i < times.length; i++) {
    const ms = times[i] - times[i - 1];
    if (ms < SHORTEST_PAUSE_MS) continue;
    pauses++;
    if (SILENCE_FACTOR * ms < pauseMs) farShorter++;
  }
  return pauses < FEWEST_PAUSES
    ? pauseMs > UNKNOWN_SILENCE_MS
    : farShorter > placeOfLongUsual(pauses);
}

function rankOf(name: string): number {
  const last = isIdentifier(name)
    ? 0
    : [LABEL, DOUBTFUL, HOUSEKEEPING, COUNTER].findIndex((each) => each.test(name));
  if (last >= 0) return FAVOURITES.length + 4 - last;
  const first = FAVOURITES.findIndex((each) => each.test(name));
  return first < 0 ? FAVOURITES.length : first;
}

export function measuredFirst(a: string, b: string): number {
  return rankOf(a) - rankOf(b);
}
