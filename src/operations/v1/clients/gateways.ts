/** The list of the saguins that bridge to this broker. */
import type { KnownGateway } from "../../../broker/peers/gateways/gateways.ts";
import type { HttpResponse } from "../../../listeners/http/message.ts";
import { visible } from "../../../platform/text/visible.ts";
import { adjustForClockStep, toMilliseconds } from "../../../platform/time/clock.ts";
import type { OperationsCore } from "../../core.ts";
import {
  GATEWAY_STATES,
  gatewayStateOf,
  type GatewayTrouble,
  troubleOf,
} from "../../fleet/states.ts";
import { findingInWords } from "../../fleet/words.ts";
import { Listing, type Shape, visitAll } from "../listing.ts";

const SHAPE: Shape = {
  texts: ["client_id", "user", "state", "trouble", "condition", "version"],
  figures: ["since_ms", "lag_records", "lag_seconds", "problems"],
  order: ["rank", "-lag_seconds", "client_id"],
};

export async function listGateways(
  { peers: { gateways }, context: { clock } }: OperationsCore,
  query: URLSearchParams,
): Promise<HttpResponse> {
  const listing = new Listing<ReturnType<typeof rowOf>>(query, SHAPE, clock);
  const duplicates = new Set(gateways.duplicates());
  const troubles = { duplicate: 0, down: 0, behind: 0, problems: 0, old: 0 };
  let warned = 0;
  await visitAll(gateways.values(), clock, (gateway) => {
    const trouble = troubleOf(gateway, duplicates);
    const row = rowOf(gateway, trouble, gateways.stateMs(gateway));
    listing.total++;
    if (trouble !== null) troubles[trouble]++;
    if (row.condition === "warnings") warned++;
    if (listing.matches(row)) listing.keep(row);
  });
  return listing.answer(
    { troubles, with_warnings: warned },
    ({ rank: _, condition: __, health, ...row }) => ({
      ...row,
      findings: health?.findings?.map(findingInWords),
      findings_omitted: health?.omitted,
    }),
  );
}

function rowOf(gateway: KnownGateway, trouble: GatewayTrouble, stateMs: number) {
  const { note: { clientId, user, state, version, health }, since } = gateway;
  const condition = gatewayStateOf(gateway, trouble);
  return {
    rank: GATEWAY_STATES.indexOf(condition),
    condition,
    health,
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
