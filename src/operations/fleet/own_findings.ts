/**
 * Finds what this broker's bridges report of it: its problems, and those warnings of its page that mean lost
 * data or jobs that nobody does. It needs no page, never waits, and visits no sessions.
 */
import { DEAD_LETTERS } from "../../broker/channels/queue/new_dead_letters.ts";
import { SUBSCRIBER_LOSS } from "../../broker/drops/subscriber_losses.ts";
import type { GatewayFinding } from "../../broker/peers/gateways/health_format.ts";
import {
  lacksConsumer,
  lacksWorker,
  lossCounts,
  type LossSources,
  readerLosses,
} from "../losses.ts";
import type { OperationsCore } from "../core.ts";
import type { ProblemList } from "../problems.ts";
import { RecentCounts } from "../recent_counts.ts";
import type { AmqpView } from "../views.ts";

/** A worker that starts after the broker, or restarts, is worth no report. */
const UNATTENDED_MS = 15_000;

/** The other causes of unsent messages are intended, come with every outage, or have the problem `bridge_loss`. */
const UNSTORED_DROPS = ["live_queue_full", "unmappable"];

export class OwnFindings {
  readonly #losses: RecentCounts;
  /** Since when each queue has been unattended, in monotonic ms. */
  #unattendedSince = new Map<string, number>();

  constructor(
    private readonly broker: OperationsCore,
    private readonly problems: ProblemList,
    private readonly sources: () => Pick<LossSources, "bridges" | "amqp" | "ingest">,
  ) {
    this.#losses = new RecentCounts(broker.context.clock);
  }

  /** Call it at least once a minute. One finding of each kind comes first, since a report may cut the rest. */
  examine(): { problems: number; findings: GatewayFinding[] } {
    const problems = this.problems.read().filter((each) => each.severity !== "unknown");
    const ofProblems = problems.map((
      { kind, alert, reportedAs, subject },
    ): GatewayFinding => [reportedAs ?? alert?.kind ?? kind, subject]);
    const distinct = new Map([...ofProblems, ...this.#warnings()].map((each) => [`${each}`, each]));
    const kinds = [...Map.groupBy(distinct.values(), ([kind]) => kind).values()];
    const findings = [...kinds.map(([first]) => first), ...kinds.flatMap((same) => same.slice(1))];
    // Dropped messages and dead letters give a gateway the state `warnings`, and not `problems`.
    const grave = problems.filter(({ kind }) => kind !== SUBSCRIBER_LOSS && kind !== DEAD_LETTERS);
    return { problems: grave.length, findings };
  }

  /** A client chooses the name of an AMQP queue, and often puts its id there, so none is sent. */
  *#warnings(): Iterable<GatewayFinding> {
    const { channels, context } = this.broker;
    const sources = this.sources();
    yield* this.#unattended(sources.amqp);
    for (const channel of channels) {
      if (channel.kind === "queue" && channel.unresolved.count() > 0) {
        yield [DEAD_LETTERS, channel.name];
      }
    }
    const counts = lossCounts(
      { ...sources, providers: [], counters: context.counters.copy() },
      UNSTORED_DROPS,
    );
    for (const { kind, subject } of this.#losses.sample(counts)) {
      yield [kind === "bridge" ? "bridge_drops" : kind, kind === "missed" ? "" : subject];
    }
    const ofClients = readerLosses(context).filter(({ kind }) => kind !== "bridge");
    for (const name of ofClients.map(({ channel }) => channel).sort()) yield ["records_lost", name];
    for (const _ of sources.amqp?.suspendedBindings() ?? []) yield ["suspended_binding", ""];
  }

  *#unattended(amqp: AmqpView | undefined): Iterable<GatewayFinding> {
    const now = this.broker.context.clock.monotonic();
    const before = this.#unattendedSince;
    const since = this.#unattendedSince = new Map();
    const hasLasted = (key: string) =>
      now - since.getOrInsert(key, before.get(key) ?? now) >= UNATTENDED_MS;
    for (const channel of this.broker.channels) {
      if (channel.kind !== "queue") continue;
      const { name, store, served } = channel;
      if (lacksWorker({ depth: store.depth(), served }) && hasLasted(name)) {
        yield ["no_worker", name];
      }
    }
    for (const row of amqp?.queues() ?? []) {
      if (lacksConsumer(amqp!, row) && hasLasted(`AMQP ${row.queue}`)) yield ["no_consumer", ""];
    }
  }
}
