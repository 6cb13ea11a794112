/** Picks the values that move a device up the list although no rule watches them. */
import { type HazardClass, HAZARDS } from "./announced/meaning.ts";
import { isAboutBattery } from "./battery.ts";
import type { LastValue } from "./source.ts";

/** Of other states, such as a door's or a gas valve's, only the owner knows which one is bad. */
const HAZARD = /^gas$|(^|\.)(water_?leak|leak|flood|smoke|carbon_monoxide)$/i;

/** @param name the result of `fieldName` */
export const isSign = (name: string) => isAboutBattery(name) || HAZARD.test(name);

export function isHazard(name: string, { value }: LastValue): boolean {
  return `${value}` === "true" && HAZARD.test(name);
}

/** Returns the class that an announcement would give to a value of this name. */
export function hazardNamed(name: string): HazardClass | undefined {
  const [word] = HAZARD.exec(name) ?? [];
  return word === undefined
    ? undefined
    : HAZARDS.find((each) => word.toLowerCase().endsWith(each)) ?? "moisture";
}
