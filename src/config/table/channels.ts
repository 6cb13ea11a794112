/** The configuration keys of channels. */
import { writeDuration, writeSize } from "../values/units.ts";
import type { Derived, Key } from "./key.ts";
import { block, count, filter, flag, provider, seconds, size, word } from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

const APPEND = ["append"] as const;
const LATEST = ["latest"] as const;
const QUEUE = ["queue"] as const;

/**
 * Five attempts then last 75 seconds. Without the ceiling, a file that only raises `max_attempts`
 * would let a job wait for months.
 */
export const DEFAULT_BACKOFF = { kind: "exponential", baseMs: 5_000, mostMs: 300_000 } as const;

const KEEP = "keep everything";
export const DEFAULT_PERIOD = sameAs("broker.storage.default_retention_period", writeDuration);
const DEFAULT_BYTES = sameAs("broker.storage.default_retention_bytes", writeSize);

function sameAs(path: string, write: (value: number) => string): Required<Derived> {
  return {
    says: path,
    of(_near, root) {
      const value = root(path);
      return typeof value === "number" ? write(value) : value?.toString();
    },
  };
}

export const CHANNEL_KEYS = [
  {
    path: "channels",
    kind: { of: "named", noun: "channel", include: true },
    doc: "The [channels](channels.md), by name.",
  },
  {
    path: "channels.*.type",
    kind: word("a channel type", "append", "latest", "queue"),
    required: true,
    doc: "What the channel keeps. `append` keeps every message in order. `latest` keeps the last " +
      "message of each topic. `queue` keeps each message as a job, and gives it to one worker at " +
      "a time.",
  },
  {
    path: "channels.*.filter",
    kind: filter,
    default: { says: "<name>/#", of: (_near, _root, name) => `${name}/#` },
    doc: "The topics that the channel stores. A level `{a,b}` matches `a` or `b`.",
  },
  {
    path: "channels.*.storage",
    kind: provider,
    default: DEFAULT_PROVIDER,
    doc: "The storage provider that keeps the channel, and a queue's dead letters.",
  },
  {
    path: "channels.*.start",
    kind: word("a starting point", "floor", "tail"),
    default: "floor",
    only: APPEND,
    doc: "Whether a new subscriber starts at the oldest record (`floor`) or gets only new ones " +
      "(`tail`).",
  },
  {
    path: "channels.*.upgrade_qos",
    kind: flag,
    default: "false",
    only: APPEND,
    doc: "Whether records are delivered at the subscription's QoS, even if they were published " +
      "at a lower QoS. Set it so that a subscriber that crashes does not miss records that were " +
      "published at QoS 0.",
  },
  {
    path: "channels.*.deliver_expired",
    kind: flag,
    default: "false",
    doc: "Whether subscribers and workers also get the messages whose Message Expiry Interval " +
      "has passed, as an archive may need. Shared subscriptions go by `broker.share.deliver_expired`.",
  },
  {
    path: "channels.*.retention_period",
    kind: seconds("1s", undefined, KEEP),
    default: DEFAULT_PERIOD,
    only: ["append", "latest"],
    doc: "The age at which messages are deleted, read or not.",
  },
  {
    path: "channels.*.retention_bytes",
    kind: size("1", undefined, KEEP),
    default: DEFAULT_BYTES,
    only: APPEND,
    doc: "The size above which the oldest records are deleted, read or not.",
  },
  {
    path: "channels.*.max_bytes",
    kind: size("1"),
    only: ["append", "queue"],
    doc: "The channel's size at which the broker refuses further publishes to it. Unlike " +
      "retention, this limit deletes nothing.",
  },
  {
    path: "channels.*.deletion_retention_period",
    kind: seconds("1s", undefined, "as long as the channel"),
    default: "1d",
    only: LATEST,
    doc:
      "How long the channel remembers that a value was deleted. It remembers for longer while a " +
      "durable session has yet to get the deletion.",
  },
  {
    path: "channels.*.visibility_timeout",
    kind: seconds(),
    default: "30s",
    only: QUEUE,
    doc: "How long a worker has to finish a job before the broker delivers the job again. Set it " +
      "above the time that your slowest job takes.",
  },
  {
    path: "channels.*.done_on",
    kind: word("a way to finish a job", "answer", "puback"),
    default: "answer",
    only: QUEUE,
    doc: "How a [worker](workers.md) finishes a job. With `answer`, it publishes `ack` to " +
      "the job's Response Topic, which needs MQTT 5. With `puback`, its PUBACK finishes the job, " +
      "so MQTT 3.1.1 clients can be workers.",
  },
  {
    path: "channels.*.job_expires_after",
    kind: seconds(),
    default: { says: "never" },
    only: QUEUE,
    doc: "The age at which an unfinished job is given up and moved to the queue's dead-letter " +
      "channel, `<queue>__dlq`.",
  },
  { path: "channels.*.retry", kind: block, only: QUEUE, doc: "How failed jobs are retried." },
  {
    path: "channels.*.retry.max_attempts",
    kind: count(1),
    default: "5",
    doc: "The number of failed attempts after which a job is moved to the queue's dead-letter " +
      "channel, `<queue>__dlq`.",
  },
  {
    path: "channels.*.retry.count_lost_connections",
    kind: flag,
    default: "true",
    doc: "Whether a lost connection can [cost a job an attempt](workers.md#retries) before the " +
      "worker has sent the job's PUBACK. With `false`, a job that crashes such a worker is " +
      "retried for ever.",
  },
  {
    path: "channels.*.retry.backoff",
    field: false,
    kind: word("a backoff", "none", "linear", "exponential"),
    default: { says: "exponential" },
    doc: "How the delay before a failed job's next attempt grows. The first delay is " +
      "`backoff_base`. After each further failure, `linear` adds `backoff_base`, and " +
      "`exponential` doubles the delay. If neither key is written, it grows to " +
      `${DEFAULT_BACKOFF.mostMs / 60_000} minutes at most.`,
  },
  {
    path: "channels.*.retry.backoff_base",
    field: false,
    kind: seconds(),
    default: { says: `${DEFAULT_BACKOFF.baseMs / 1_000}s` },
    doc: "The delay before a job is delivered again after its first failure.",
  },
  {
    path: "channels.*.dlq_retention_period",
    field: false,
    kind: seconds("1s", undefined, KEEP),
    default: DEFAULT_PERIOD,
    only: QUEUE,
    doc: "How long a failed or expired job is kept after it was moved to the queue's dead-letter " +
      "channel.",
  },
  {
    path: "channels.*.dlq_retention_bytes",
    field: false,
    kind: size("1", undefined, KEEP),
    default: DEFAULT_BYTES,
    only: QUEUE,
    doc: "The size above which the oldest dead letters are deleted.",
  },
] as const satisfies readonly Key[];
