/** The state of each gateway, for the list, the metric and "Needs attention". */
import type { Gateways, KnownGateway } from "../../broker/peers/gateways/gateways.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import { some } from "../../platform/text/some.ts";
import { VERSION } from "../../version.ts";

/** The worst comes first. */
export const GATEWAY_STATES = [
  "duplicate",
  "down",
  "behind",
  "problems",
  "warnings",
  "old",
  "connected",
] as const;

type GatewayState = typeof GATEWAY_STATES[number];

/** The released field `trouble` knows no warnings. */
export type GatewayTrouble = Exclude<GatewayState, "warnings" | "connected"> | null;

export type GatewayCounts = Record<GatewayState, number>;

/** What one gateway does in each state that needs attention, and what several do. */
const VERBS = [
  ["duplicate", "has a duplicate", "have duplicates"],
  ["down", "is down", "are down"],
  ["behind", "is behind", "are behind"],
  ["problems", "has problems", "have problems"],
  ["warnings", "has warnings", "have warnings"],
] as const;

const OWN_VERSION = versionNumber(VERSION);

export function troubleOf({ note }: KnownGateway, duplicates: ReadonlySet<string>): GatewayTrouble {
  if (duplicates.has(note.clientId)) return "duplicate";
  if (note.state !== "connected") return "down";
  if (note.health?.waiting) return "behind";
  if (note.health?.problems) return "problems";
  return versionNumber(note.version) < OWN_VERSION ? "old" : null;
}

export function gatewayStateOf({ note }: KnownGateway, trouble: GatewayTrouble): GatewayState {
  const isOtherwiseWell = trouble === null || trouble === "old";
  return isOtherwiseWell && note.health?.findings?.length ? "warnings" : trouble ?? "connected";
}

/** Returns undefined at a broker that lists no gateways. */
export function countGateways(gateways: Gateways): GatewayCounts | undefined {
  if (gateways.size === 0) return undefined;
  const counts = Object.fromEntries(GATEWAY_STATES.map((state) => [state, 0])) as GatewayCounts;
  const duplicates = new Set(gateways.duplicates());
  for (const each of gateways.values()) counts[gatewayStateOf(each, troubleOf(each, duplicates))]++;
  return counts;
}

export function fleetWarnings(counts: GatewayCounts | undefined): ProblemWarning[] {
  if (counts === undefined) return [];
  const parts = VERBS.filter(([state]) => counts[state] > 0)
    .map(([state, one, many]) => some(counts[state], one, many));
  if (parts.length === 0) return [];
  const total = Object.values(counts).reduce((sum, count) => sum + count);
  return [warning("gateways", "", `Of ${some(total, "gateway")}, ${parts.join(", ")}`)];
}

/** Returns NaN for a text that is no version. */
function versionNumber(version = ""): number {
  const [major, minor, patch] = version.split(".").map((part) => parseInt(part));
  return major * 1e8 + minor * 1e4 + patch;
}
