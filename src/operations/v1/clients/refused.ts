import type { Counters } from "../../../broker/diagnostics/counters.ts";
import type { RefusedClient, RefusedClients } from "../../../broker/refusals/refused_clients.ts";
import { FirstFew } from "../../../platform/first_few.ts";
import { type HttpResponse, jsonResponse } from "../../../listeners/http/message.ts";
import { MOST_ROWS, timestamp } from "../rows.ts";

/** Lists the clients that were refused most often, and the most recent refusals. */
export function refused(
  { refusedClients, refusedPublishers, recentRefusals }: Counters,
): HttpResponse {
  return jsonResponse(200, {
    ...mostOften(refusedClients),
    publishes: mostOften(refusedPublishers),
    recent: refusalRows(recentRefusals).map(({ address: _, ...row }) => row),
  });
}

function mostOften(clients: RefusedClients) {
  const most = new FirstFew<RefusedClient>(MOST_ROWS, (a, b) => b.count - a.count);
  for (const client of clients.values()) most.add(client);
  const rows = most.values().map(({ clientId, user, reason, count, lastSeen }) => ({
    client_id: clientId,
    user,
    reason,
    count,
    last_seen: timestamp(lastSeen),
  }));
  return { clients: rows, returned: rows.length, tracked: clients.size, beyond: clients.untracked };
}

export function refusalRows(recentRefusals: Counters["recentRefusals"]) {
  return recentRefusals.newestFirst().map(({ clientId, lastSeen, ...rest }) => ({
    client_id: clientId,
    ...rest,
    last_seen: timestamp(lastSeen),
  }));
}
