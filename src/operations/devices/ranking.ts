/** Guesses by their names which of a device's values it was bought for. */
import { BARE_FIELD } from "../../topics/descriptions.ts";
import {
  isFavourite,
  isLabel,
  isSideline,
  isTimeOfReceipt,
  measuredFirst,
  soundsLikeCounter,
  soundsLikeState,
} from "../topics/measurements.ts";
import { isStateValue, numberOf } from "../topics/values.ts";
import { isAboutBattery } from "./battery.ts";
import { namingDepth } from "./levels.ts";
import type { LastValue } from "./source.ts";

/** Matches what a detector detects. */
const DETECTED =
  /(^|[._ ])(water_?leak|leak|flood|smoke|gas|carbon_monoxide|contact|door|window|gate|occupancy|presence|motion|vibration)$/i;

/** Matches numbers that a device has beside its readings. */
const OWN =
  /free_?mem|mem_?free|cpu_?temp|countdown|identify|\$|[rt]xInfo|(^|[._])(mqtt|sleep|load_?avg|(a?dr|margin|tF|q|quality|headerId)$)/i;

/** The kinds of value, with the most wanted first. */
export const Rank = {
  Firing: 0,
  Detected: 1,
  Described: 2,
  Favourite: 3,
  State: 4,
  Number: 5,
  Counter: 6,
  Flag: 7,
  Sideline: 8,
  Label: 9,
} as const;

const withoutUnit = (name: string) => name.replace(/(?<=temperature)_[CF]$/, "");

/** Returns a value's field, or for a single value the end of its topic in the form of a field. */
export function fieldName(topic: string, field: string): string {
  if (field !== BARE_FIELD && field !== "value") return withoutUnit(field);
  const levels = topic.split("/");
  // ESPHome ends each topic with `state`, but Victron's `State` is a code of its own.
  const depth = levels.at(-1) === "State" ? levels.length : namingDepth(levels);
  return withoutUnit(levels.slice(0, depth).slice(-2).join("."));
}

/** @param name the result of `fieldName` */
export function rankOf(name: string, { value, atMs }: LastValue): number {
  if (isLabel(name) || isTimeOfReceipt(value, atMs)) return Rank.Label;
  if (isAboutBattery(name) && !/soc$/i.test(name) || OWN.test(name)) return Rank.Sideline;
  const isState = value !== null && isStateValue(value);
  if (!isState && isFavourite(name)) return Rank.Favourite;
  if (isSideline(name)) {
    return !isState && soundsLikeCounter(name) && !/batt/i.test(name)
      ? Rank.Counter
      : Rank.Sideline;
  }
  if (DETECTED.test(name) || /^(open|closed?)$/i.test(`${value}`)) return Rank.Detected;
  if (!isState) return soundsLikeCounter(name) ? Rank.Counter : Rank.Number;
  if (soundsLikeState(name) || /relay|switch|output/i.test(name)) return Rank.State;
  return numberOf(value) === undefined ? Rank.Sideline : Rank.Flag;
}

export interface Ranked {
  readonly rank: number;
  /** The result of `fieldName`. */
  readonly key: string;
}

const depthOf = ({ key }: Ranked) => key.split(".").length;

export function byRank(a: Ranked, b: Ranked): number {
  // A meter's total comes before its phases.
  const isPart = ({ key }: Ranked) => Number(!/total/i.test(key));
  return a.rank - b.rank || measuredFirst(a.key, b.key) || isPart(a) - isPart(b) ||
    depthOf(a) - depthOf(b);
}
