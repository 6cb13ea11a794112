/** The list of the saguins that bridge to this broker. */
import type { KnownGateway } from "../../../broker/peers/gateways/gateways.ts";
import type { HttpResponse } from "../../../listeners/http/message.ts";
import { visible } from "../../../platform/text/visible.ts";
import { adjustForClockStep, toMilliseconds } from "../../../platform/time/clock.ts";
import { VERSION } from "../../../version.ts";
import type { OperationsCore } from "../../core.ts";
import { Listing, type Shape, visitAll } from "../listing.ts";

/** The worst comes first. */
const TROUBLES = ["duplicate", "down", "behind", "problems", "old"] as const;

type GatewayTrouble = typeof TROUBLES[number];

const SHAPE: Shape = {
  texts: ["client_id", "user", "state", "trouble", "version"],
  figures: ["since_ms", "lag_records", "lag_seconds", "problems"],
  order: ["rank", "-lag_seconds", "client_id"],
};

export async function listGateways(
  { peers: { gateways }, context: { clock } }: OperationsCore,
  query: URLSearchParams,
): Promise<HttpResponse> {
  const listing = new Listing<{ rank: number }>(query, SHAPE, clock);
  const duplicates = new Set(gateways.duplicates());
  const troubles = Object.fromEntries(TROUBLES.map((trouble) => [trouble, 0]));
  await visitAll(gateways.values(), clock, (gateway) => {
    const trouble = duplicates.has(gateway.note.clientId) ? "duplicate" : troubleOf(gateway);
    const row = rowOf(gateway, trouble, gateways.stateMs(gateway));
    listing.total++;
    if (trouble !== null) troubles[trouble]++;
    if (listing.matches(row)) listing.keep(row);
  });
  return listing.answer({ troubles }, ({ rank: _, ...row }) => row);
}

function rowOf({ note, since }: KnownGateway, trouble: GatewayTrouble | null, stateMs: number) {
  const { clientId, user, state, version, health } = note;
  return {
    rank: trouble === null ? TROUBLES.length : TROUBLES.indexOf(trouble),
    client_id: clientId,
    user,
    state: state === "connected" ? "connected" : "down",
    since_ms: toMilliseconds(adjustForClockStep(since)),
    since_exact: state !== "missed",
    trouble,
    version: version === undefined ? null : visible(version),
    lag_records: health?.waiting ?? null,
    lag_seconds: health === undefined
      ? null
      : health.waiting && Math.max(0, Math.floor((health.ageMs + stateMs) / 1_000)),
    problems: health?.problems ?? null,
  };
}

function troubleOf({ note }: KnownGateway): GatewayTrouble | null {
  if (note.state !== "connected") return "down";
  if (note.health?.waiting) return "behind";
  if (note.health?.problems) return "problems";
  return !note.reports || versionNumber(note.version) < versionNumber(VERSION) ? "old" : null;
}

/** Returns NaN for a text that is no version. */
function versionNumber(version = ""): number {
  const [major, minor, patch] = version.split(".").map((part) => parseInt(part));
  return major * 1e8 + minor * 1e4 + patch;
}
