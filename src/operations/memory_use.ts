/** Shows operators how much memory the broker uses, in which parts and for whom. */
import { memory, MEMORY_STATES } from "../platform/memory/account.ts";
import type { Holdings } from "../platform/memory/holders.ts";
import { type HttpResponse, jsonResponse } from "../listeners/http/message.ts";
import { type Family, single } from "../platform/exposition.ts";
import type { Scrape } from "./stats.ts";

/** How many of the largest owners the HTTP route and the metric list. */
const OWNERS = { route: 100, metric: 5 };

export function memoryAnswer(): HttpResponse {
  const status = memory.status();
  const { holders, owners } = memory.holdings();
  return jsonResponse(200, {
    state: status?.state ?? "normal",
    limit_bytes: status?.limit ?? null,
    resident_bytes: status?.resident ?? null,
    heap_bytes: status?.heap ?? null,
    heap_limit_bytes: status?.heapLimit ?? null,
    holders: holderRows(holders),
    owners: owners.slice(0, OWNERS.route),
  });
}

export function holderRows(holders = memory.holdings().holders) {
  const bytesOf = new Map(holders.map(({ name, bytes }) => [name, bytes]));
  return [...new Set([...bytesOf.keys(), ...memory.refused.keys()])].map((holder) => ({
    holder,
    bytes: bytesOf.get(holder) ?? 0,
    refused: memory.refused.get(holder) ?? 0,
  }));
}

/** Two metrics use the estimates, which are computed only once for a scrape. */
const holdingsOfScrape = new WeakMap<Scrape, Holdings>();

function holdingsOf(scrape: Scrape): Holdings {
  return holdingsOfScrape.getOrInsertComputed(scrape, () => memory.holdings());
}

function level(): number {
  return MEMORY_STATES.indexOf(memory.status()?.state ?? "normal");
}

export const MEMORY_FAMILIES: readonly Family<Scrape>[] = [
  single(
    "saguin_memory_limit_bytes",
    "gauge",
    "Limit of the process's resident memory.",
    () => memory.status()?.limit ?? 0,
  ),
  single(
    "saguin_memory_state",
    "gauge",
    "Nearness to the memory limit: 0 normal, 1 short, 2 slowing, 3 refusing, 4 full.",
    level,
  ),
  {
    name: "saguin_memory_held_bytes",
    type: "gauge",
    labels: ["holder"],
    help: "Estimated memory of each part of the broker that grows with input.",
    samples(scrape, add) {
      for (const { name, bytes } of holdingsOf(scrape).holders) add(bytes, name);
    },
  },
  {
    name: "saguin_memory_owner_bytes",
    type: "gauge",
    labels: ["kind", "owner"],
    help: "Estimated memory of the five largest owners, while the broker is near its limit.",
    samples(scrape, add) {
      // Clients choose these names, so the series exist only while they explain a shortage.
      if (level() < MEMORY_STATES.indexOf("slowing")) return;
      for (const { kind, name, bytes } of holdingsOf(scrape).owners.slice(0, OWNERS.metric)) {
        add(bytes, kind, name);
      }
    },
  },
  {
    name: "saguin_memory_refused_total",
    type: "counter",
    labels: ["holder"],
    help: "Times that the memory limit denied memory to new work.",
    samples: (_, add) => memory.refused.forEach((count, holder) => add(count, holder)),
  },
];
