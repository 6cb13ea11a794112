/** The counted errors and losses that "Needs attention" lists for an hour after they rose. */
import type { Ingest } from "../ingest/ingest.ts";
import type { BrokerStats } from "./stats.ts";
import { totalsBody } from "./v1/overview.ts";
import type { AmqpView, BridgeRow } from "./views.ts";

export interface LossCount {
  readonly key: string;
  readonly kind: "storage" | "bridge" | "dropped" | "missed" | "misfit";
  readonly subject: string;
  readonly count: number;
}

interface LossSources {
  readonly providers: readonly { readonly provider: string; readonly errors: number }[];
  readonly bridges: readonly BridgeRow[];
  readonly stats: BrokerStats;
  readonly amqp: AmqpView | undefined;
  readonly ingest: Ingest | undefined;
}

function loss(kind: LossCount["kind"], subject: string, count: number): LossCount {
  return { key: `${kind} ${subject}`, kind, subject, count };
}

export function* lossCounts(
  { providers, bridges, stats, amqp, ingest }: LossSources,
): Iterable<LossCount> {
  for (const { provider, errors } of providers) yield loss("storage", provider, errors);
  for (const { name, unsent, unstored } of bridges) {
    // A value that was replaced by a newer one does not count as lost.
    const dropped = [unsent, unstored].flatMap(Object.entries)
      .reduce((sum, [cause, count]) => cause === "superseded" ? sum : sum + count, 0);
    yield loss("bridge", name, dropped);
  }
  yield loss("dropped", "", totalsBody(stats.counters).deliveries_dropped);
  for (const { queue, missed } of amqp?.queues() ?? []) {
    if (missed > 0) yield loss("missed", queue, missed);
  }
  for (const table of ingest?.tables ?? []) {
    yield loss("misfit", table.name, table.report().reduce((sum, { count }) => sum + count, 0));
  }
}
