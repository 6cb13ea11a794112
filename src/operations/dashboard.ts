/** Provides the page's data: the current statistics, cached for one second, and their history. */
import type { FormerBridges } from "../bridge/former/former_bridges.ts";
import type { Alerts } from "../alerts/alerts.ts";
import { type Plot, plotTotal } from "../broker/diagnostics/counter_table.ts";
import { BROKER_COUNTERS } from "../broker/diagnostics/counters.ts";
import type { Configuration } from "../config/configuration.ts";
import { Pace } from "../platform/async/pace.ts";
import type { Provider } from "../storage/contract.ts";
import { History, type HistorySample } from "./history/history.ts";
import { type LossCount, lossCounts } from "./losses.ts";
import { RecentCounts } from "./recent_counts.ts";
import { type BrokerStats, StatsCollector } from "./stats.ts";
import { providerRow } from "./v1/overview.ts";
import type { ProblemList } from "./problems.ts";
import type { AmqpView, BridgeRow, LastBackupRow, SeekableBridge } from "./views.ts";
import type { ParkedView } from "../bridge/outbound/parked_view.ts";
import type { OutboundView } from "../bridge/outbound_view.ts";
import type { Ingest } from "../ingest/ingest.ts";
import { MOST_BYTES_WITHOUT_ACTIONS } from "./topics/seen.ts";
import { TopicsRoute } from "./topics/route.ts";
import { channelRow, owed } from "./channel_figures.ts";
import type { OperationsCore } from "./core.ts";
import { RecordsBehind } from "./records/behind.ts";
import { ValueCounts, valuesAmong } from "./records/value_counts.ts";

const FRESH_MS = 1_000;

/** The page draws a chart for at most this many bridges, consumer groups or providers. */
const MOST_PLOTTED = 12;

export interface DashboardDependencies {
  readonly broker: OperationsCore;
  readonly configuration: Configuration;
  /** The token of the link that the broker prints at startup, if there is one. */
  readonly token?: string;
  /** True if the operator of `SAGUIN_USER` may see topics. */
  readonly environmentReads?: boolean;
  /** Undefined if AMQP is not configured. */
  readonly amqp?: AmqpView;
  /** Undefined if no bridge is configured. With `false`, the rows name no topic of a message. */
  readonly bridges?: (namesClients?: boolean) => readonly BridgeRow[] | undefined;
  /** Returns undefined if there is no such bridge. */
  readonly seekable?: (bridge: string) => SeekableBridge | undefined;
  /** Returns undefined if there is no such bridge. */
  readonly parked?: (bridge: string) => ParkedView | undefined;
  readonly formerBridges?: FormerBridges;
  readonly outbound?: () => readonly OutboundView[];
  /** Returns undefined if no table is configured. */
  readonly ingest?: () => Ingest | undefined;
  /** Returns undefined if alerts have never been on. */
  readonly alerts?: () => Alerts | undefined;
  /** Returns undefined if the provider has no scheduled backups. */
  readonly lastBackup?: (provider: string) => LastBackupRow | undefined;
  readonly problems: ProblemList;
}

export class Dashboard {
  readonly collector: StatsCollector;
  readonly history: History;
  readonly behind: RecordsBehind;
  /**
   * Undefined if nobody may see the topic tree: without `broker.operations.actions`, the link with
   * the token and the operator of `SAGUIN_USER`.
   */
  readonly topics: TopicsRoute | undefined;
  readonly #values: ValueCounts;
  readonly #losses: RecentCounts;
  #stats: Promise<BrokerStats> | undefined;
  #collectedAt = 0;
  /** Each channel's publish rate is computed from the difference to these statistics. */
  #before: BrokerStats | undefined;
  #rates = new Map<string, number>();

  constructor(readonly deps: DashboardDependencies) {
    const { broker, configuration } = deps;
    this.collector = new StatsCollector(broker, configuration, deps.amqp);
    if (configuration.operations?.actions) this.topics = new TopicsRoute(broker, deps.ingest);
    else if (deps.token || deps.environmentReads) {
      this.topics = new TopicsRoute(broker, deps.ingest, MOST_BYTES_WITHOUT_ACTIONS);
    }
    this.behind = new RecordsBehind(broker);
    this.#values = new ValueCounts(broker);
    this.#losses = new RecentCounts(broker.context.clock);
    this.history = new History(broker.context, this.mostLasting(), () => {
      this.changed();
      // The list dates storage errors by when it is read.
      deps.problems.read();
      return this.reading();
    });
  }

  mostLasting(): Provider {
    const { broker: { providers }, configuration } = this.deps;
    const all = [providers.get(configuration.session.storage)!, ...providers.values()];
    return all.find(({ kind }) => kind !== "memory") ??
      all.find(({ name }) => this.deps.problems.disks.folderOf(name) !== undefined) ?? all[0];
  }

  changed(): void {
    this.#stats = undefined;
  }

  stats(): Promise<BrokerStats> {
    const { clock } = this.deps.broker.context;
    if (this.#stats === undefined || clock.monotonic() - this.#collectedAt >= FRESH_MS) {
      this.#collectedAt = clock.monotonic();
      this.#stats = this.collector.stats(new Pace(clock)).then((stats) => this.#measure(stats));
    }
    return this.#stats;
  }

  #measure(stats: BrokerStats): BrokerStats {
    const before = this.#before ??= stats;
    const ms = stats.takenAt - before.takenAt;
    if (ms < FRESH_MS) return stats;
    const earlier = new Map(before.channels.map(({ name, published }) => [name, published]));
    for (const { name, published } of stats.channels) {
      this.#rates.set(name, 1_000 * (published - (earlier.get(name) ?? 0)) / ms);
    }
    return this.#before = stats;
  }

  async channels(onlyQueues: boolean) {
    const deletions = onlyQueues ? undefined : await this.#values.deletions();
    const stats = await this.stats();
    return stats.channels.filter(({ type }) => !onlyQueues || type === "queue").map(
      (channel) =>
        Object.assign(channelRow(channel, stats), {
          per_second: this.#rates.get(channel.name) ?? null,
          ...channel.type === "latest" &&
            { values: valuesAmong(channel.topics, deletions?.get(channel.name)) },
          ...channel.type === "queue" &&
            { records: channel.depth, open_dead_letters: channel.unresolvedDeadLetters },
        }),
    );
  }

  providers() {
    return this.collector.providers().map((provider) => {
      const disk = this.deps.problems.disks.of(provider.name);
      const space = disk?.size ? { disk_free: disk.available, disk_size: disk.size } : undefined;
      const backup = this.deps.lastBackup?.(provider.name);
      return { ...providerRow(provider), ...space, ...backup };
    });
  }

  /** Returns what was lost or has failed in the last hour. The history's readings keep it dated. */
  recentLosses(stats: BrokerStats): LossCount[] {
    const { bridges, amqp, ingest } = this.deps;
    const sources = { providers: this.providers(), bridges: bridges?.() ?? [], ingest: ingest?.() };
    return this.#losses.sample(lossCounts({ ...sources, counters: stats.counters, amqp }));
  }

  async reading(): Promise<HistorySample> {
    const { broker, amqp } = this.deps;
    const stats = await this.stats();
    this.recentLosses(stats);
    const { sessions, channels } = stats;
    const queues = channels.filter((channel) => channel.type === "queue");
    const logs = channels.filter((channel) => channel.type === "append");
    return {
      takenAt: stats.takenAt,
      counters: {
        publishes: this.#total("publishes", stats),
        deliveries: this.#total("deliveries", stats),
        bytes_in: this.#total("bytes_in", stats),
        bytes_out: this.#total("bytes_out", stats),
        // The list of recent refusals already covers both protocols.
        refused: broker.context.counters.recentRefusals.total,
        dropped: this.#total("dropped", stats),
      },
      gauges: {
        connected: sessions.connected.v5 + sessions.connected.v311 +
          (amqp?.counters.connections ?? 0),
        away: sessions.offline,
        queued: sessions.queuedMessages,
        behind: logs.reduce((most, log) => Math.max(most, owed(log)), 0),
        jobs: queues.reduce((sum, { depth }) => sum + depth, 0),
        dead_letters: queues.reduce(
          (sum, { unresolvedDeadLetters }) => sum + unresolvedDeadLetters,
          0,
        ),
        ...amqp && { amqp_ready: [...amqp.queues()].reduce((sum, { ready }) => sum + ready, 0) },
        memory: Deno.memoryUsage().rss,
        ...this.#byName(stats),
      },
    };
  }

  /** Returns the sum of a chart's MQTT and AMQP counters since startup. */
  #total(plot: Plot, { counters, amqpCounters }: BrokerStats): number {
    const { amqp } = this.deps;
    return plotTotal(plot, BROKER_COUNTERS, counters) +
      (amqp && amqpCounters ? plotTotal(plot, amqp.counterTable, amqpCounters) : 0);
  }

  #byName({ groups }: BrokerStats): Record<string, number> {
    const gauges: Record<string, number> = {};
    for (const { provider, bytes, disk_free } of this.providers().slice(0, MOST_PLOTTED)) {
      gauges[`stored:${provider}`] = bytes;
      if (disk_free !== undefined) gauges[`disk_free:${provider}`] = disk_free;
    }
    const bridges = (this.deps.bridges?.() ?? []).toSorted((a, b) => b.lag_records - a.lag_records);
    for (const { name, lag_records, connected } of bridges.slice(0, MOST_PLOTTED)) {
      gauges[`bridge_lag:${name}`] = lag_records;
      gauges[`bridge_up:${name}`] = Number(connected);
    }
    const byGroup = Map.groupBy(groups.groups, ({ group }) => group.slice(0, 64));
    for (const [name, rows] of byGroup.entries().take(MOST_PLOTTED)) {
      gauges[`group_lag:${name}`] = rows.reduce((sum, row) => sum + row.lag_records, 0);
    }
    return gauges;
  }
}
