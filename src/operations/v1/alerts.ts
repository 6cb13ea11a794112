/** Lists the firing alerts that an operator may see. */
import type { Alerts, FiringAlert } from "../../alerts/alerts.ts";
import { scopesAllow } from "../../auth/scopes.ts";
import { type Caller, seesClients } from "../access.ts";

/**
 * An alert reveals a reading, so it needs the right to read its table. The broker's own alerts need
 * the right to read the overview. They come first, and then the newest.
 */
export function alertsFor(alerts: Alerts | undefined, caller: Caller | undefined): FiringAlert[] {
  const isSeen = ({ table }: FiringAlert) =>
    scopesAllow(caller?.scopes, `/v1/operations/${table ? `ingest/${table}` : "overview"}`);
  const rank = ({ table, topic }: FiringAlert) => table === undefined ? 0 : topic === "" ? 1 : 2;
  return (alerts?.firing(seesClients(caller)) ?? []).filter(isSeen)
    .sort((a, b) => rank(a) - rank(b) || (a.since < b.since ? 1 : a.since > b.since ? -1 : 0));
}

/** Returns the first of `seen` for each rule. `firing` also counts the alerts without a message. */
export function alertsByRule({ watches }: Alerts, seen: readonly FiringAlert[]) {
  const counts = new Map(watches.map(({ name, active }) => [name, active]));
  return Array.from(
    Map.groupBy(seen, ({ rule }) => rule),
    ([rule, [first]]) => ({ rule, firing: Math.max(1, counts.get(rule)!), first }),
  );
}
