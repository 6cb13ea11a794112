/** Shortens the plans of the fixed seeds. A campaign plays every seed whole. */
import { CAMPAIGN } from "../../support/campaign.ts";
import { planOf as wholePlanOf } from "./catalogue.ts";
import type { Plan } from "./plan.ts";

/**
 * The faults that meet the same features and database in another seed, by their index in the plan.
 * None comes before the fault for which a seed was chosen, so the steps up to that one stay the same.
 */
const REPEATED_FAULTS: Readonly<Record<number, readonly number[]>> = {
  1755: [2, 3],
  36: [1, 2, 3],
  179: [3],
  282: [3],
  171: [1],
  21: [3],
  2387: [2],
};

export function planOf(seed: number): Plan {
  const plan = wholePlanOf(seed);
  if (CAMPAIGN > 1) return plan;
  return { ...plan, faults: plan.faults.filter((_, at) => !REPEATED_FAULTS[seed]?.includes(at)) };
}
