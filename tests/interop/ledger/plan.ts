/** What a feature and a fault are, and how a seed chooses among them. */
import { crc32 } from "node:zlib";
import { Random } from "../../support/random.ts";
import type { Area } from "./ledger.ts";
import type { Run } from "./run.ts";

export type Database = "sqlite" | "postgresql";

/** A part of the broker that a run may use, with the clients that use it. */
export interface Feature {
  readonly name: string;
  /** The topics that it adds. Every publisher writes to them. */
  readonly area?: Area;
  /** Adds its keys to the configuration, before the first start. */
  configure?(run: Run): void | Promise<void>;
  /** Adds its clients, destinations and checks. It returns when they are owed what is published. */
  start(run: Run): Promise<void>;
}

/** Something that happens to a broker under traffic. */
export interface Fault {
  readonly name: string;
  /** The names of features that it cannot meet. */
  readonly excludes?: readonly string[];
  /** Where the data is afterwards, if it moves them. */
  leavesOn?(before: Database): Database;
  configure?(run: Run): void;
  /** When it returns, the broker runs and the cause of the fault is gone. */
  strike(run: Run): Promise<void>;
}

export interface Plan {
  readonly seed: number;
  /** The provider of the first start. */
  readonly provider: Database;
  readonly features: readonly Feature[];
  readonly faults: readonly Fault[];
  /** The file gets none of the keys with which other runs tune the broker. */
  readonly hasOnlyDefaults?: boolean;
}

const FEATURE_CHANCE = 0.6;
const FAULTS_OF_A_RUN = 4;

/**
 * A generator for one named part of a run. Each part draws from its own, so a new feature or fault
 * leaves the other choices of a seed as they were.
 */
export function randomFor(seed: number, name: string): Random {
  return new Random(crc32(`${seed} ${name}`));
}

/** The first of `features` is added to a plan that would have no broadcasts and no records. */
export function drawPlan(
  seed: number,
  features: readonly Feature[],
  faults: readonly Fault[],
): Plan {
  const chosen = features.filter(({ name }) => randomFor(seed, name).chance(FEATURE_CHANCE));
  if (!chosen.some(({ area }) => area?.kind === "broadcast" || area?.kind === "append")) {
    chosen.unshift(features[0]);
  }
  const fitting = faults.filter(({ excludes }) =>
    !chosen.some(({ name }) => excludes?.includes(name))
  );
  // Each fault has two lots, so it may strike twice. The lowest lots make the series.
  const lots = fitting.flatMap((fault) => {
    const random = randomFor(seed, fault.name);
    return [random.fraction(), random.fraction() * 2].map((lot) => ({ fault, lot }));
  });
  return {
    seed,
    provider: randomFor(seed, "provider").chance(0.6) ? "sqlite" : "postgresql",
    features: chosen,
    faults: lots.sort((a, b) => a.lot - b.lot).slice(0, FAULTS_OF_A_RUN).map(({ fault }) => fault),
  };
}

export function describePlan({ provider, features, faults }: Plan): string {
  const names = (parts: readonly { name: string }[]) => parts.map(({ name }) => name).join(", ");
  return `${provider} with ${names(features)}; then ${names(faults)}`;
}
