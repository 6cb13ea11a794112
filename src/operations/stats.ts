/**
 * Collects a snapshot of the statistics that `/metrics` and the web page show. This file formats
 * nothing and never waits for a disk.
 */
import type { Broker } from "../broker/broker.ts";
import type { CounterValues } from "../broker/diagnostics/counter_table.ts";
import type { CountersCopy } from "../broker/diagnostics/counters.ts";
import type { Routes } from "../broker/routes.ts";
import type { Session } from "../broker/session/session.ts";
import type { ChannelConfiguration as Settings, Configuration } from "../config/configuration.ts";
import type { ProviderStatistics } from "../storage/contract.ts";
import type { Pace } from "../platform/pace.ts";
import { logReaders } from "../broker/broadcast/log_reader.ts";
import { liveQueues } from "../broker/broadcast/live_queue.ts";
import { heldPublishes } from "../broker/publishing/exactly_once.ts";
import type { Channel } from "../broker/channels/channel.ts";
import { type GroupRows, groups } from "./v1/groups.ts";
import type { AmqpView } from "./views.ts";

/**
 * Totals over all sessions. They are computed in one event-loop turn, so they are consistent with
 * each other.
 */
export interface SessionTotals {
  readonly connected: { readonly v311: number; readonly v5: number };
  readonly offline: number;
  readonly subscriptions: number;
  readonly queuedMessages: number;
  readonly queuedBytes: number;
  /** The number of QoS 2 publishes that were answered with PUBREC and still wait for PUBREL. */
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
  /** True if this channel stores the dead letters of a work queue. */
  readonly deadLetters: boolean;
  readonly next: number;
  readonly floor: number;
  readonly bytes: number;
  /**
   * The number of readers that have a stored read offset in this channel. A reader is a client, a
   * consumer group or a bridge. `lowestPosition` is the lowest of their offsets, or 0 if there are
   * no readers.
   */
  readonly consumers: number;
  readonly lowestPosition: number;
  /**
   * The name of the channel's slowest reader, if retention has deleted messages that this reader
   * had not read. Otherwise undefined.
   */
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
   * The number of the queue's dead letters that an operator has not yet retried or purged. Dead
   * letters from before the last restart count too.
   */
  readonly unresolvedDeadLetters: number;
  readonly expired: number;
  /**
   * The number of messages that expired while waiting in the queue. It excludes messages that
   * expired during processing by a consumer.
   */
  readonly expiredWaiting: number;
  readonly retainIgnored: number;
}

export type ChannelStats = AppendStats | LatestStats | QueueStats;

export interface ProviderStats {
  readonly name: string;
  readonly type: "memory" | "sqlite" | "postgresql";
  /** The storage backend's size limit in bytes, or undefined if it has no limit. */
  readonly maxBytes: number | undefined;
  readonly statistics: ProviderStatistics;
}

export interface BrokerStats {
  /** The monotonic time at which the collection of these statistics began, in milliseconds. */
  readonly takenAt: number;
  readonly sessions: SessionTotals;
  /**
   * The number of sessions that read each channel with a partitioned subscription, by channel name.
   * Partitioned subscriptions let clients divide the topics of a filter among themselves by a hash
   * of the topic.
   */
  readonly partitioned: ReadonlyMap<string, number>;
  readonly counters: CountersCopy;
  /** The counters of AMQP, or undefined if AMQP is not configured. */
  readonly amqpCounters: CounterValues | undefined;
  readonly willsWaiting: number;
  readonly retained: number;
  /** The stats of each channel, sorted by name. */
  readonly channels: readonly ChannelStats[];
  readonly providers: readonly ProviderStats[];
  readonly groups: GroupRows;
}

/** Collects the stats of one broker. */
export class StatsCollector {
  constructor(
    private readonly broker: Broker,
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

  /** Returns the statistics of each storage backend (provider), sorted by name. */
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

/**
 * Returns the number of messages that are in flight or queued for a session. Unread messages in
 * channels (the broker's message stores) are not counted.
 */
export function queuedFor(session: Session): number {
  return session.outbox.window.size + (liveQueues.of(session)?.length ?? 0) +
    (logReaders.of(session)?.length ?? 0);
}

/**
 * Adds up the connection, subscription and queue statistics of all sessions.
 * @param slicing an output array, to which the sessions with a partitioned subscription are added.
 *   Such a subscription receives only some of the topics that match its filter, chosen by a hash of
 *   the topic.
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

/**
 * Returns the names of the channels that a session reads with a partitioned subscription. Such a
 * subscription receives only a share of the topics, chosen by hash.
 * @param reached a cache that maps a topic filter to the names of the channels that it matches
 */
function reachedBySlices(
  session: Session,
  routes: Routes<Channel>,
  reached: Map<string, readonly string[]>,
): Set<string> {
  const channels = new Set<string>();
  for (const { filter, partitions } of session.subscriptions.values()) {
    if (partitions === undefined) continue;
    let names = reached.get(filter);
    if (names === undefined) {
      names = routes.touched(filter).map(({ name }) => name);
      reached.set(filter, names);
    }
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
