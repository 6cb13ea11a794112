/**
 * The `overview` route, which gives the main metrics as one JSON body. The body is built at most
 * once a second and shared by all requests.
 */
import { totalOf } from "../../broker/diagnostics/counter_table.ts";
import { type CountersCopy, droppedDeliveries } from "../../broker/diagnostics/counters.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { FirstFew } from "../../platform/first_few.ts";
import { type HttpResponse, jsonResponse } from "../../listeners/http/message.ts";
import { Pace } from "../../platform/async/pace.ts";
import type { ChannelStats, ProviderStats, SessionTotals, StatsCollector } from "../stats.ts";
import { MOST_ROWS } from "./rows.ts";
import type { AmqpView } from "../views.ts";
import { channelRow, isLosing, owed } from "../channel_figures.ts";

/** The overview is cached for this long, because many clients may poll it every few seconds. */
const INTERVAL_MS = 1_000;

interface OverviewOptions {
  readonly collector: StatsCollector;
  readonly brokerId: string;
  readonly version: string;
  readonly clock: Clock;
  /** The monotonic time at which the process started, in milliseconds. */
  readonly startedAt: number;
  /** Undefined if AMQP is not configured. */
  readonly amqp?: AmqpView;
  /** Undefined if no bridge is configured. */
  readonly bridges?: () => readonly object[] | undefined;
}

export class Overview {
  #latest: HttpResponse | undefined;
  #madeAt = -Infinity;
  #making: Promise<HttpResponse> | undefined;

  constructor(private readonly on: OverviewOptions) {}

  answer(): Promise<HttpResponse> {
    if (this.#latest !== undefined && this.on.clock.monotonic() - this.#madeAt < INTERVAL_MS) {
      return Promise.resolve(this.#latest);
    }
    this.#making ??= this.#make().finally(() => this.#making = undefined);
    return this.#making;
  }

  async #make(): Promise<HttpResponse> {
    const { collector, brokerId, version, clock, startedAt, amqp } = this.on;
    const stats = await collector.stats(new Pace(clock));
    const worst = new FirstFew<ChannelStats>(MOST_ROWS, inOrder);
    for (const channel of stats.channels) worst.add(channel);
    const channels = worst.values().map((channel) => channelRow(channel, stats));
    this.#latest = jsonResponse(200, {
      broker: {
        id: brokerId,
        version,
        uptime_seconds: Math.floor((stats.takenAt - startedAt) / 1_000),
        // Clients compute a rate by dividing the difference of two counters by the difference of
        // this time.
        taken_at_ms: Math.round(stats.takenAt - startedAt),
      },
      sessions: sessionsBody(stats.sessions),
      totals: totalsBody(stats.counters),
      wills_waiting: stats.willsWaiting,
      retained_messages: stats.retained,
      channels,
      channels_total: stats.channels.length,
      returned: channels.length,
      providers: stats.providers.map(providerRow),
      ...stats.groups.total === 0
        ? {}
        : { groups: stats.groups.groups.slice(0, MOST_ROWS), groups_total: stats.groups.total },
      ...amqp === undefined ? {} : { amqp: amqpBody(amqp) },
      bridges: this.on.bridges?.(),
    });
    this.#madeAt = stats.takenAt;
    return this.#latest;
  }
}

function amqpBody(amqp: AmqpView) {
  const { connections, channels, published } = amqp.counters;
  const all = [...amqp.queues()].sort((a, b) => b.ready + b.unacked - a.ready - a.unacked);
  const queues = all.slice(0, MOST_ROWS).map((row) => ({
    ...row,
    missed: row.missed || undefined,
  }));
  return {
    connections,
    channels,
    published,
    queues,
    queues_total: all.length,
    returned: queues.length,
  };
}

function sessionsBody(totals: SessionTotals) {
  const { connected, offline, subscriptions, queuedMessages, queuedBytes, held } = totals;
  return {
    connected: connected.v5 + connected.v311,
    connected_v5: connected.v5,
    connected_v311: connected.v311,
    offline,
    subscriptions,
    queued_messages: queuedMessages,
    queued_bytes: queuedBytes,
    qos2_held: held,
  };
}

/** All of these count from the start of the broker. */
function totalsBody(counters: CountersCopy) {
  return {
    connections: counters.connections,
    publishes_received: counters.publishesReceived,
    publishes_refused: totalOf(counters.publishRefused),
    broadcasts: counters.broadcastPublished,
    deliveries_sent: counters.delivered,
    deliveries_dropped: droppedDeliveries(counters),
    deliveries_expired: counters.deliveriesExpired,
    connections_refused: totalOf(counters.connectionsRefused),
    subscriptions_refused: totalOf(counters.subscriptionsRefused),
    bytes_received: counters.bytesReceived,
    bytes_sent: counters.bytesSent,
  };
}

function inOrder(a: ChannelStats, b: ChannelStats): number {
  return Number(isLosing(b)) - Number(isLosing(a)) || owed(b) - owed(a);
}

export function providerRow({ name, type, maxBytes, statistics }: ProviderStats) {
  const { bytes, errors, waitingEntries, waitingBytes, file } = statistics;
  return {
    provider: name,
    type,
    bytes,
    max_bytes: maxBytes ?? 0,
    errors,
    waiting: waitingEntries,
    waiting_bytes: waitingBytes,
    ...file === undefined ? {} : {
      commits: totalOf(new Map(Object.entries(file.publishCommits))),
      committed_records: file.publishRecords,
      unflushed_seconds: Math.round(file.unflushedMs) / 1_000,
      flush_failing: file.flushFailing,
      workers: file.workers,
    },
  };
}
