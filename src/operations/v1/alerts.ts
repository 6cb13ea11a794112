/** Lists and mutes the alerts that an operator may see. It loads none of the alerts' code. */
import type { Alerts, FiringAlert } from "../../alerts/alerts.ts";
import type { DeviceName } from "../../alerts/readings.ts";
import { ALL, EVERYTHING, scopesAllow } from "../../auth/scopes.ts";
import { readDuration, writeDuration } from "../../config/values/units.ts";
import { HttpError, type HttpResponse } from "../../listeners/http/message.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { type Caller, maySave, seesClients } from "../access.ts";
import { list, type Shape } from "./listing.ts";

const LONGEST_MUTE_MS = 30 * 86_400_000;

const HISTORY: Shape = {
  texts: ["rule", "title", "topic", "by", "text", "ended"],
  figures: ["since", "until"],
  order: ["-until"],
};

/**
 * An alert reveals a reading, so it needs the right to read its table. The broker's own alerts need
 * the right to read the overview.
 */
function sees(caller: Caller | undefined, { table }: { readonly table?: string }): boolean {
  return scopesAllow(caller?.scopes, `/v1/operations/${table ? `ingest/${table}` : "overview"}`);
}

/** Muted alerts come last. Otherwise the broker's own come first, and then the newest. */
export function alertsFor(alerts: Alerts | undefined, caller: Caller | undefined): FiringAlert[] {
  const rank = ({ table, topic, muted_until }: FiringAlert) =>
    (muted_until ? 3 : 0) + (table === undefined ? 0 : topic === "" ? 1 : 2);
  return (alerts?.firing(seesClients(caller)) ?? []).filter((alert) => sees(caller, alert))
    .sort((a, b) => rank(a) - rank(b) || (a.since < b.since ? 1 : a.since > b.since ? -1 : 0));
}

function mutesDiffer(alerts: readonly FiringAlert[]): boolean {
  return new Set(alerts.flatMap(({ muted_until }) => muted_until ?? [])).size > 1;
}

/** Returns the first of `seen` for each rule. The counts include the alerts without a message. */
export function alertsByRule({ watches }: Alerts, seen: readonly FiringAlert[]) {
  return Array.from(Map.groupBy(seen, ({ rule }) => rule), ([rule, listed]) => {
    const [first] = listed;
    const { active, muted } = watches.find(({ name }) => name === rule)!.announcer;
    // The alert that counts others can outlast all of them.
    return active > 0
      ? { rule, firing: active, muted, mutes_differ: mutesDiffer(listed) || undefined, first }
      : { rule, firing: 1, muted: first.muted_until ? 1 : 0, first };
  });
}

export function listHistory(
  alerts: Alerts | undefined,
  caller: Caller | undefined,
  query: URLSearchParams,
  clock: Clock,
): Promise<HttpResponse> {
  const namesClients = seesClients(caller);
  const wanted = (["rule", "table", "topic"] as const).filter((key) => query.has(key));
  const rows = (alerts?.history.all ?? []).values()
    .filter((alert) => sees(caller, alert) && wanted.every((key) => alert[key] === query.get(key)))
    .map(({ unnamed, dated, ...alert }) => ({
      ...alert,
      text: namesClients ? alert.text : unnamed ?? alert.text,
      since: new Date(alert.since).toISOString(),
      until: new Date(alert.until).toISOString(),
      dated_since: dated && new Date(dated.since).toISOString(),
      dated_until: dated && new Date(dated.until).toISOString(),
    }));
  return list(query, HISTORY, clock, () => rows);
}

/** @throws HttpError */
export async function muteAlerts(
  alerts: Alerts | undefined,
  caller: Caller | undefined,
  which: { readonly rule: string } & Partial<DeviceName>,
  period: string,
): Promise<{ readonly muted: number; readonly until: string }> {
  const duration = readDuration(period);
  if ("fault" in duration || duration.ms > LONGEST_MUTE_MS) {
    const longest = writeDuration(LONGEST_MUTE_MS);
    throw new HttpError(400, `for is a duration such as 8h, of at most ${longest}; 0s ends a mute`);
  }
  const watch = alerts?.watches.find(({ name }) => name === which.rule);
  const isSeen = watch !== undefined && sees(caller, watch.columns);
  if (isSeen && watch.columns.table === undefined && !maySave(caller)) {
    throw new HttpError(
      403,
      `only an operator with the scope ${ALL} or ${EVERYTHING} may mute the broker's own alerts`,
    );
  }
  const outcome = isSeen ? watch.announcer.mute(which, duration.ms) : undefined;
  if (outcome === undefined) throw new HttpError(404, "no such alert is firing");
  if (!await alerts!.journal.statesStored()) {
    throw new HttpError(
      503,
      "it is done, but storage is full or failing, so a restart can undo it",
    );
  }
  return { muted: outcome.count, until: new Date(outcome.until).toISOString() };
}
