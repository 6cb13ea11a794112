/** The errors, losses and unattended queues that "Needs attention" and a gateway's report both show. */
import type { Context } from "../broker/context.ts";
import { type CountersCopy, droppedDeliveries } from "../broker/diagnostics/counters.ts";
import type { Ingest } from "../ingest/ingest.ts";
import { isLately } from "./recent_counts.ts";
import type { AmqpView, BridgeRow } from "./views.ts";

export interface LossCount {
  readonly key: string;
  readonly kind: "storage" | "bridge" | "dropped" | "missed" | "misfit";
  readonly subject: string;
  readonly count: number;
  /** True if some misfits of the table are whole messages without a row. */
  readonly lacksRows?: boolean;
}

export interface LossSources {
  readonly providers: readonly { readonly provider: string; readonly errors: number }[];
  readonly bridges: readonly BridgeRow[];
  readonly counters: CountersCopy;
  readonly amqp: AmqpView | undefined;
  readonly ingest: Ingest | undefined;
}

function loss(kind: LossCount["kind"], subject: string, count: number): LossCount {
  return { key: `${kind} ${subject}`, kind, subject, count };
}

/**
 * Yields the counters that are a warning for an hour after they rose.
 * @param causes the causes of a bridge's unsent messages that count, if not all do
 */
export function* lossCounts(
  { providers, bridges, counters, amqp, ingest }: LossSources,
  causes?: readonly string[],
): Iterable<LossCount> {
  for (const { provider, errors } of providers) yield loss("storage", provider, errors);
  for (const { name, unsent, unstored } of bridges) {
    // A value that was replaced by a newer one does not count as lost.
    const counted = causes ?? Object.keys(unsent).filter((cause) => cause !== "superseded");
    const dropped = [...counted.map((cause) => unsent[cause]), ...Object.values(unstored)];
    yield loss("bridge", name, dropped.reduce((sum, count) => sum + count, 0));
  }
  yield loss("dropped", "", droppedDeliveries(counters));
  for (const { queue, missed } of amqp?.queues() ?? []) {
    if (missed > 0) yield loss("missed", queue, missed);
  }
  for (const table of ingest?.tables ?? []) {
    const report = table.report();
    const misfits = loss("misfit", table.name, report.reduce((sum, { count }) => sum + count, 0));
    yield { ...misfits, lacksRows: report.some(({ kind }) => kind === "too_large_for_row") };
  }
}

/** Returns the readers that have missed records in the last hour. */
export function readerLosses({ counters, clock }: Context) {
  return [...counters.positionLosses.values()].filter((each) => isLately(each, clock));
}

export function lacksWorker({ depth, served }: { depth: number; served: boolean }): boolean {
  return depth > 0 && !served;
}

export function lacksConsumer(
  amqp: AmqpView,
  { queue, ready, consumers }: { queue: string; ready: number; consumers: number },
): boolean {
  return ready > 0 && consumers === 0 && !amqp.delays(queue);
}
