/**
 * Collects a snapshot of the statistics that `/metrics` and the web page show. This file formats
 * nothing and never waits for a disk.
 */
import type { CounterValues } from "../broker/diagnostics/counter_table.ts";
import type { CountersCopy } from "../broker/diagnostics/counters.ts";
import type { Routes } from "../broker/routes.ts";
import type { Session } from "../broker/session/session.ts";
import type { ChannelConfiguration as Settings, Configuration } from "../config/configuration.ts";
import type { ProviderStatistics } from "../storage/contract.ts";
import type { Problem } from "../platform/problem.ts";
import type { Pace } from "../platform/async/pace.ts";
import { logReaders } from "../broker/broadcast/log_reader.ts";
import { liveQueues } from "../broker/broadcast/live_queue.ts";
import { heldPublishes } from "../broker/publishing/exactly_once.ts";
import type { AppendChannel } from "../broker/channels/append/channel.ts";
import type { Channel } from "../broker/channels/channel.ts";
import { GroupReader } from "../broker/channels/groups/reader.ts";
import { type GroupRows, groups } from "./v1/channels/groups.ts";
import { countGateways, type GatewayCounts } from "./fleet/states.ts";
import type { AmqpView } from "./views.ts";
import type { RuntimeFigures } from "./metrics/runtime.ts";
import type { OperationsCore } from "./core.ts";

/** These are computed in one event-loop turn, so they are consistent with each other. */
export interface SessionTotals {
  readonly connected: { readonly v311: number; readonly v5: number };
  readonly offline: number;
  readonly subscriptions: number;
  readonly queuedMessages: number;
  readonly queuedBytes: number;
  /** The number of QoS 2 publishes that wait for PUBREL. */
  readonly held: number;
}

interface ChannelStatsBase {
  readonly name: string;
  readonly filter: string;
  readonly provider: string;
  readonly published: number;
  readonly retentionRemoved: number;
}

export interface AppendStats extends ChannelStatsBase {
  readonly type: "append";
  readonly deadLetters: boolean;
  readonly next: number;
  readonly floor: number;
  readonly bytes: number;
  /** The number of readers with a position. `lowestPosition` is 0 if there are none. */
  readonly consumers: number;
  readonly lowestPosition: number;
  /** The lag of the reader that is furthest behind, in records. */
  readonly behind: number;
  /** The slowest reader, if retention has deleted records that it had not read. */
  readonly passedReader: string | undefined;
  readonly positionsLost: number;
}

export interface LatestStats extends ChannelStatsBase {
  readonly type: "latest";
  readonly topics: number;
  readonly superseded: number;
}

export interface QueueStats extends ChannelStatsBase {
  readonly type: "queue";
  readonly bytes: number;
  readonly depth: number;
  readonly inFlight: number;
  readonly workers: number;
  readonly served: boolean;
  readonly delivered: number;
  readonly acknowledged: number;
  readonly returned: number;
  readonly redelivered: number;
  readonly deadLettered: number;
  /**
   * Dead letters that no operator has retried or purged, also those from before the last restart.
   */
  readonly unresolvedDeadLetters: number;
  readonly expired: number;
  /** Jobs that expired while waiting, and not during processing by a consumer. */
  readonly expiredWaiting: number;
  readonly retainIgnored: number;
}

export type ChannelStats = AppendStats | LatestStats | QueueStats;

export interface ProviderStats {
  readonly name: string;
  readonly type: "memory" | "sqlite" | "postgresql";
  /** Undefined if the provider has no limit. */
  readonly maxBytes: number | undefined;
  readonly statistics: ProviderStatistics;
}

export interface BrokerStats {
  /** The monotonic time at which the collection began, in milliseconds. */
  readonly takenAt: number;
  readonly sessions: SessionTotals;
  /** The number of sessions that read each channel with a partitioned subscription. */
  readonly partitioned: ReadonlyMap<string, number>;
  readonly counters: CountersCopy;
  /** Undefined if AMQP is not configured. */
  readonly amqpCounters: CounterValues | undefined;
  readonly willsWaiting: number;
  readonly retained: number;
  /** Sorted by name. */
  readonly channels: readonly ChannelStats[];
  readonly providers: readonly ProviderStats[];
  readonly groups: GroupRows;
  readonly gateways: GatewayCounts | undefined;
}

/** What the metrics of one `/metrics` response are computed from. */
export interface Scrape {
  readonly version: string;
  readonly configuration: Configuration;
  readonly uptimeSeconds: number;
  readonly stats: BrokerStats;
  readonly problems: readonly Problem[];
  readonly runtime: RuntimeFigures;
}

export class StatsCollector {
  constructor(
    private readonly broker: OperationsCore,
    private readonly configuration: Configuration,
    private readonly amqp?: AmqpView,
  ) {}

  async stats(pace: Pace): Promise<BrokerStats> {
    const { broker } = this;
    const takenAt = broker.context.clock.monotonic();
    const counters = broker.context.counters.copy();
    const amqpCounters = this.amqp?.counters.copy();
    const slicing: Session[] = [];
    const sessions = totals(broker.sessions.values(), slicing);
    const { willsWaiting } = broker;
    const retained = broker.publisher.destinations.retained.size();
    const channels: ChannelStats[] = [];
    for (const channel of broker.channels.toSorted((a, b) => a.name < b.name ? -1 : 1)) {
      await pace.yieldIfDue();
      channels.push(collectChannelStats(channel, broker.channelSettings.get(channel.name)!));
    }
    return {
      takenAt,
      sessions,
      partitioned: await this.#partitioned(slicing, pace),
      counters,
      amqpCounters,
      willsWaiting,
      retained,
      channels,
      providers: this.providers(),
      groups: groups(broker),
      gateways: countGateways(broker.peers.gateways),
    };
  }

  async #partitioned(
    slicing: readonly Session[],
    pace: Pace,
  ): Promise<ReadonlyMap<string, number>> {
    const counts = new Map<string, number>();
    const reached = new Map<string, readonly string[]>();
    for (const session of slicing) {
      await pace.yieldIfDue();
      for (const channel of reachedBySlices(session, this.broker.routes, reached)) {
        counts.set(channel, (counts.get(channel) ?? 0) + 1);
      }
    }
    return counts;
  }

  providers(): ProviderStats[] {
    const { providers } = this.configuration.storage;
    return [...this.broker.providers.values()]
      .map((provider): ProviderStats => ({
        name: provider.name,
        type: provider.kind,
        maxBytes: providers.get(provider.name)?.maxBytes,
        statistics: provider.statistics(),
      }))
      .sort((a, b) => a.name < b.name ? -1 : 1);
  }
}

/** Counts the messages in flight or queued for a session, but not the unread ones in channels. */
export function queuedFor(session: Session): number {
  return session.outbox.window.size + (liveQueues.of(session)?.length ?? 0) +
    (logReaders.of(session)?.length ?? 0);
}

/**
 * @param slicing an output array, to which the sessions with a partitioned subscription are added
 */
function totals(sessions: Iterable<Session>, slicing: Session[]): SessionTotals {
  let v5 = 0;
  let v311 = 0;
  let offline = 0;
  let subscriptions = 0;
  let queuedMessages = 0;
  let queuedBytes = 0;
  let held = 0;
  for (const session of sessions) {
    if (session.link === undefined) offline++;
    else if (session.outbox.level === 5) v5++;
    else v311++;
    subscriptions += session.subscriptions.size;
    queuedMessages += queuedFor(session);
    queuedBytes += session.outbox.window.bytes + session.outbox.waitingBytes;
    held += heldPublishes(session);
    if (session.partitioned > 0) slicing.push(session);
  }
  return {
    connected: { v311, v5 },
    offline,
    subscriptions,
    queuedMessages,
    queuedBytes,
    held,
  };
}

/** @param reached a cache of the names of the channels that each filter matches */
function reachedBySlices(
  session: Session,
  routes: Routes<Channel>,
  reached: Map<string, readonly string[]>,
): Set<string> {
  const channels = new Set<string>();
  for (const { filter, partitions } of session.subscriptions.values()) {
    if (partitions === undefined) continue;
    const names = reached.getOrInsertComputed(
      filter,
      () => routes.touched(filter).map(({ name }) => name),
    );
    for (const name of names) channels.add(name);
  }
  return channels;
}

function collectChannelStats(channel: Channel, settings: Settings): ChannelStats {
  const { name, published } = channel;
  const base = { name, published, filter: settings.filter, provider: settings.storage };
  switch (channel.kind) {
    case "append": {
      const { store, retentionRemoved, positionsLost } = channel;
      const slowest = channel.slowestReader();
      // If only removed bridge rules have positions, no record waits for a reader.
      const lowestPosition = slowest?.[1] ?? (channel.readerCount === 0 ? 0 : store.next());
      const passed = lowestPosition < store.floor() ? slowest : undefined;
      return {
        ...base,
        type: "append",
        retentionRemoved,
        positionsLost,
        deadLetters: settings.type === "append" && settings.deadLetterOf !== undefined,
        next: store.next(),
        floor: store.floor(),
        bytes: store.bytes(),
        consumers: channel.readerCount,
        lowestPosition,
        behind: mostBehind(channel, lowestPosition),
        passedReader: passed?.[0],
      };
    }
    case "latest": {
      const { store, retentionRemoved, superseded } = channel;
      return { ...base, type: "latest", retentionRemoved, superseded, topics: store.size() };
    }
    case "queue": {
      const { store, statistics, moves, inFlight, workers, retainIgnored } = channel;
      return {
        ...base,
        type: "queue",
        retentionRemoved: 0,
        ...statistics,
        bytes: store.bytes(),
        depth: store.depth(),
        inFlight,
        workers,
        served: channel.served,
        deadLettered: moves.moved,
        unresolvedDeadLetters: channel.unresolved.count(),
        expired: moves.expired,
        expiredWaiting: moves.expiredWaiting,
        retainIgnored,
      };
    }
  }
}

/** A group counts with its own lag, which leaves out the records that it has finished out of order. */
function mostBehind(channel: AppendChannel, lowestPosition: number): number {
  if (channel.readerCount === 0) return 0;
  const next = channel.store.next();
  const groups = [...channel.otherReaders].filter((reader) => reader instanceof GroupReader);
  if (groups.length === 0) return next - lowestPosition;
  const ofOthers = next - (channel.slowestReader(false)?.[1] ?? next);
  return groups.reduce((most, { lag }) => Math.max(most, lag.records), ofOthers);
}
