/** Which features and databases meet which faults in a plan. */
import { FAULTS, FEATURES } from "./catalogue.ts";
import type { Plan } from "./plan.ts";

export function pairsOf({ provider, features, faults }: Plan): string[] {
  let database = provider;
  return faults.flatMap((fault) => {
    const met = [database, ...features.map(({ name }) => name)];
    database = fault.leavesOn?.(database) ?? database;
    return met.map((name) => `${name} and ${fault.name}`);
  });
}

/** Every fault with both databases, and with every feature that it can meet. */
export function allPairs(): string[] {
  return FAULTS.flatMap((fault) =>
    ["sqlite", "postgresql", ...FEATURES.map(({ name }) => name)]
      .filter((name) => !fault.excludes?.includes(name))
      .map((name) => `${name} and ${fault.name}`)
  );
}
