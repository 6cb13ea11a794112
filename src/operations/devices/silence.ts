/** Tells by a device's recent rows after which pause it is silent. */
import { SHORTEST_PAUSE_MS, SHORTEST_SILENCE_MS, silenceAfter } from "../topics/measurements.ts";
import { StateRuns } from "../topics/state_runs.ts";
import { isStateValue, numberOf, type PayloadValue } from "../topics/values.ts";

/** Matches a quantity that does not stand still for a day, so that even its changes are due. */
const AMBIENT = /temp(erature)?(_?[cf])?$|celsius|hum(idity)?$|pressure|co2/i;

/** Matches what a user sets, and what may stay as it is for months. */
const SETTING = /set_?point|target|brightness|(^|[._])pos(ition)?$/i;

/** A device rests if its value is no more than this share of its peak. */
const REST_SHARE = 0.02;

/** The pauses of a sensor with a timer differ by less than this factor, even if it loses some. */
const SAMPLED_SPREAD = 2.5;
const FEWEST_SAMPLES = 20;

/** A repeat within this time may be the same report, sent twice. */
const ECHO_MS = 30_000;

export type TimedValue = readonly [atMs: number, value: PayloadValue];

function isSampled(times: readonly number[]): boolean {
  const pauses = times.slice(1).map((at, i) => at - times[i])
    .filter((ms) => ms >= SHORTEST_PAUSE_MS).sort((a, b) => a - b);
  const tenth = Math.floor(pauses.length / 10);
  return pauses.length > 2 && pauses.at(-1 - tenth)! <= SAMPLED_SPREAD * pauses[tenth];
}

/** Returns true if a value that passes the test was sent again without a change. */
function repeats(readings: readonly TimedValue[], test = (_: PayloadValue) => true): boolean {
  let since = 0;
  return readings.some(([at, value], i) => {
    if (value !== readings[i - 1]?.[1]) since = at;
    return at - since >= ECHO_MS && test(value);
  });
}

function afterState(readings: readonly TimedValue[]): number {
  const runs = new StateRuns();
  for (const [at, value] of readings) runs.add(at, `${value}`);
  return runs.silentAfterByState().get(`${readings.at(-1)![1]}`) || Infinity;
}

/**
 * Returns the longest pause that is no silence. It is infinite for a device that reports only changes.
 * @param name that of the device's main value
 * @param readings of that value, oldest first
 * @param times those of all its rows, oldest first
 */
export function silentAfterMs(
  name: string,
  readings: readonly TimedValue[],
  times: readonly number[],
): number {
  if (readings.length === 0) return isSampled(times) ? silenceAfter(times) : Infinity;
  const sizeOf = (value: PayloadValue) => Math.abs(numberOf(value) ?? 0);
  if (SETTING.test(name)) return afterState(readings);
  const isAmbient = AMBIENT.test(name);
  const isSwitch = !isAmbient && readings.every(([, value]) => [0, 1].includes(sizeOf(value)));
  if (isSwitch || readings.every(([, value]) => isStateValue(value))) return afterState(readings);
  const peak = Math.max(...readings.map(([, value]) => sizeOf(value)));
  const rests = (value: PayloadValue) => !isAmbient && sizeOf(value) <= REST_SHARE * peak;
  // Many machines report only while they work, and say once that they have stopped.
  if (rests(readings.at(-1)![1]) && !repeats(readings, rests)) return Infinity;
  // A few changes in quick succession are one event, and show no timer.
  const isBrief = !isAmbient && times.length < FEWEST_SAMPLES &&
    times.at(-1)! - times[0] < SHORTEST_SILENCE_MS;
  if (isSampled(times) && !isBrief || repeats(readings)) return silenceAfter(times);
  return isAmbient ? Math.max(silenceAfter(times), silenceAfter([])) : Infinity;
}
