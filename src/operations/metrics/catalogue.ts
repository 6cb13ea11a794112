/** Lists the core metrics in the order in which `/metrics` shows them. */
import { BROKER_COUNTERS } from "../../broker/diagnostics/counters.ts";
import { withCounters } from "./counter_families.ts";
import { CHANNEL_FAMILIES, GROUP_FAMILIES } from "./channel_families.ts";
import type { Family } from "../../platform/exposition.ts";
import { PROVIDER_FAMILIES, WORKERS_FAMILY } from "./provider_families.ts";
import { RUNTIME_FAMILIES } from "./runtime.ts";
import { BROKER_FAMILIES, SESSION_FAMILIES, TRAFFIC_FAMILIES } from "./session_families.ts";
import { MEMORY_FAMILIES } from "../memory_use.ts";
import type { Scrape } from "../stats.ts";

const PROBLEMS_FAMILY: Family<Scrape> = {
  name: "saguin_problems",
  type: "gauge",
  labels: ["kind", "severity"],
  help: "Problems that need attention. A kind is absent while it has none.",
  samples: ({ problems }, add) => {
    for (const same of Map.groupBy(problems, ({ kind, severity }) => kind + severity).values()) {
      add(same.length, same[0].kind, same[0].severity);
    }
  },
};

const GATEWAYS_FAMILY: Family<Scrape> = {
  name: "saguin_gateways",
  type: "gauge",
  labels: ["state"],
  help:
    "Saguins that bridge to this broker, by their state in its list. Absent while it lists none.",
  samples: ({ stats }, add) => {
    for (const [state, count] of Object.entries(stats.gateways ?? {})) add(count, state);
  },
};

const COMPUTED: readonly Family<Scrape>[] = [
  ...BROKER_FAMILIES,
  ...SESSION_FAMILIES,
  ...TRAFFIC_FAMILIES,
  ...CHANNEL_FAMILIES,
  ...GROUP_FAMILIES,
  ...PROVIDER_FAMILIES,
  ...RUNTIME_FAMILIES.map((family): Family<Scrape> => ({
    ...family,
    samples: ({ runtime }, add) => family.samples(runtime, add),
  })),
  WORKERS_FAMILY,
  ...MEMORY_FAMILIES,
  PROBLEMS_FAMILY,
  GATEWAYS_FAMILY,
];

/** A metric's name must never change once it has been released. */
export const CATALOGUE: readonly Family<Scrape>[] = withCounters(
  COMPUTED,
  BROKER_COUNTERS,
  ({ stats }) => stats.counters,
);
