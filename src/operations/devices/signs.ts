/** Picks the values that move a device up the list although no rule watches them. */
import { isAboutBattery } from "./battery.ts";
import type { LastValue } from "./source.ts";

/** These are Home Assistant's classes. */
export const HAZARDS = ["moisture", "smoke", "gas", "carbon_monoxide"] as const;
export type HazardClass = typeof HAZARDS[number];

/** Of other states, such as a door's or a gas valve's, only the owner knows which one is bad. */
const HAZARD = /^gas$|(^|\.)(water_?leak|leak|flood|smoke|carbon_monoxide)$/i;

/** Tuya's detectors say `alarm` or `normal`. */
const HAZARD_STATE = /(^|\.)(water_?leak|smoke|gas|carbon_monoxide)_state$/i;

/** @param name the result of `fieldName` */
export const isSign = (name: string) => isAboutBattery(name) || hazardNamed(name) !== undefined;

/** Returns the raw value with which a detector of this name raises the alarm. */
export const alarmOf = (name: string) => HAZARD_STATE.test(name) ? "alarm" : true;

export function isHazard(name: string, { value }: LastValue): boolean {
  return hazardNamed(name) !== undefined && `${value}` === `${alarmOf(name)}`;
}

/** Returns the class that an announcement would give to a value of this name. */
export function hazardNamed(name: string): HazardClass | undefined {
  const [word] = HAZARD.exec(name) ?? HAZARD_STATE.exec(name) ?? [];
  return word === undefined
    ? undefined
    : HAZARDS.find((each) => word.toLowerCase().includes(each)) ?? "moisture";
}
