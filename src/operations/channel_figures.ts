/** The figures of a channel, in the order in which `/metrics` and the JSON routes show them. */
import type { MetricType } from "../platform/exposition.ts";
import type { AppendStats, BrokerStats, ChannelStats, LatestStats, QueueStats } from "./stats.ts";

/** Returns undefined if the channel has no such figure at the moment. */
type FigureOf<Channel> = (channel: Channel, stats: BrokerStats) => number | boolean | undefined;

export interface ChannelFigure {
  readonly json?: string;
  readonly metric?: { readonly name: string; readonly type: MetricType; readonly help: string };
  readonly append?: FigureOf<AppendStats>;
  readonly latest?: FigureOf<LatestStats>;
  readonly queue?: FigureOf<QueueStats>;
  /** For the types of channel that the row does not name. */
  readonly any?: FigureOf<ChannelStats>;
}

const gauge = (name: string, help: string) => ({ name, type: "gauge", help } as const);
const counter = (name: string, help: string) => ({ name, type: "counter", help } as const);

export const CHANNEL_FIGURES: readonly ChannelFigure[] = [
  {
    json: "records",
    metric: gauge("saguin_channel_records", "Records a channel holds."),
    append: ({ next, floor }) => next - floor,
    latest: ({ topics }) => topics,
  },
  {
    json: "bytes",
    metric: gauge("saguin_channel_bytes", "Bytes a channel holds."),
    append: ({ bytes }) => bytes,
    queue: ({ bytes }) => bytes,
  },
  {
    json: "next_offset",
    metric: gauge("saguin_channel_next_offset", "Offset the next record will take."),
    append: ({ next }) => next,
  },
  {
    json: "floor_offset",
    metric: gauge("saguin_channel_floor_offset", "Lowest offset still readable."),
    append: ({ floor }) => floor,
  },
  {
    metric: counter("saguin_channel_retention_removed_total", "Records removed by retention."),
    any: ({ retentionRemoved }) => retentionRemoved,
  },
  {
    metric: gauge("saguin_channel_consumer_position_min", "Lowest stored consumer position."),
    append: ({ consumers, lowestPosition }) => consumers === 0 ? undefined : lowestPosition,
  },
  {
    json: "consumers",
    metric: gauge("saguin_channel_consumers", "Durable consumers with a stored position."),
    append: ({ consumers }) => consumers,
  },
  {
    metric: gauge(
      "saguin_channel_partitioned_consumers",
      "Subscribers that declared a partition slice.",
    ),
    any: ({ name }, { partitioned }) => partitioned.get(name) ?? 0,
  },
  { json: "behind", append: owed },
  { json: "losing", append: isLosing },
  {
    metric: counter(
      "saguin_channel_position_lost_total",
      "Times that retention or damage took records which a reader had not read.",
    ),
    append: ({ positionsLost }) => positionsLost,
    any: () => 0,
  },
  { json: "position_lost", append: ({ positionsLost }) => positionsLost },
  {
    json: "superseded",
    metric: counter(
      "saguin_latest_superseded_total",
      "Waiting values replaced by a newer one before sending.",
    ),
    latest: ({ superseded }) => superseded,
  },
  {
    json: "retention_removed",
    append: ({ retentionRemoved }) => retentionRemoved,
    latest: ({ retentionRemoved }) => retentionRemoved,
  },
  { json: "dead_letters", append: ({ deadLetters }) => deadLetters },
];

export const QUEUE_FIGURES: readonly ChannelFigure[] = [
  {
    metric: gauge(
      "saguin_queue_dead_letters",
      "Stored dead letters that no operator has retried or purged.",
    ),
    queue: ({ unresolvedDeadLetters }) => unresolvedDeadLetters,
  },
  {
    json: "depth",
    metric: gauge("saguin_queue_depth", "Unresolved jobs."),
    queue: ({ depth }) => depth,
  },
  {
    json: "inflight",
    metric: gauge("saguin_queue_inflight", "Jobs that a worker currently holds."),
    queue: ({ inFlight }) => inFlight,
  },
  { json: "workers", queue: ({ workers }) => workers },
  {
    json: "delivered",
    metric: counter("saguin_queue_delivered_total", "Jobs handed to a worker."),
    queue: ({ delivered }) => delivered,
  },
  {
    json: "acknowledged",
    metric: counter("saguin_queue_acknowledged_total", "Jobs resolved by a worker."),
    queue: ({ acknowledged }) => acknowledged,
  },
  {
    json: "returned",
    metric: counter("saguin_queue_returned_total", "Jobs handed back by a worker."),
    queue: ({ returned }) => returned,
  },
  {
    json: "redelivered",
    metric: counter("saguin_queue_redelivered_total", "Jobs taken back on visibility timeout."),
    queue: ({ redelivered }) => redelivered,
  },
  {
    json: "dead_lettered",
    metric: counter("saguin_queue_dead_lettered_total", "Jobs moved to the dead-letter channel."),
    queue: ({ deadLettered }) => deadLettered,
  },
  {
    json: "expired",
    metric: counter(
      "saguin_queue_expired_total",
      "Jobs that expired before a worker resolved them.",
    ),
    queue: ({ expired }) => expired,
  },
  { json: "expired_waiting", queue: ({ expiredWaiting }) => expiredWaiting },
  {
    metric: counter(
      "saguin_queue_retain_ignored_total",
      "Retained publishes taken as ordinary jobs.",
    ),
    queue: ({ retainIgnored }) => retainIgnored,
  },
];

export function figureValue(figure: ChannelFigure, channel: ChannelStats, stats: BrokerStats) {
  const value = (figure[channel.type] ?? figure.any) as FigureOf<ChannelStats> | undefined;
  return value?.(channel, stats);
}

export function channelRow(channel: ChannelStats, stats: BrokerStats) {
  const { name, type, filter, provider, published } = channel;
  const figures: Record<string, number | boolean> = {};
  for (const figure of [...CHANNEL_FIGURES, ...QUEUE_FIGURES]) {
    if (figure.json === undefined) continue;
    const value = figureValue(figure, channel, stats);
    if (value !== undefined) figures[figure.json] = value;
  }
  return { channel: name, type, filter, provider, published, ...figures };
}

/** Returns the number of a channel's messages that still have to be consumed. */
export function owed(channel: ChannelStats): number {
  if (channel.type === "queue") return channel.depth;
  return channel.type === "latest" ? 0 : channel.behind;
}

/** Returns true if retention has deleted records that a reader of the channel has not read yet. */
export function isLosing(channel: ChannelStats): boolean {
  return channel.type === "append" && channel.consumers > 0 &&
    channel.floor > channel.lowestPosition;
}
