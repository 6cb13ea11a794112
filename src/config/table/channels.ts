/** The configuration keys of channels. */
import { writeDuration, writeSize } from "../values/units.ts";
import type { Derived, Key } from "./key.ts";
import { block, count, filter, flag, provider, seconds, size, word } from "./kinds.ts";
import { DEFAULT_PROVIDER } from "./storage.ts";

const APPEND = ["append"] as const;
const LATEST = ["latest"] as const;
const QUEUE = ["queue"] as const;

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
    doc: "`append` keeps every message in order, `latest` the last of each topic, and `queue` " +
      "gives each to one worker at a time.",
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
    doc: "Where the channel and its dead letters are kept.",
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
      "at a lower one.",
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
    doc: "The size at which publishes are refused.",
  },
  {
    path: "channels.*.deletion_retention_period",
    kind: seconds("1s", undefined, "as long as the channel"),
    default: "1d",
    only: LATEST,
    doc: "How long a deletion is remembered for offline subscribers.",
  },
  {
    path: "channels.*.visibility_timeout",
    kind: seconds(),
    default: "30s",
    only: QUEUE,
    doc: "How long a worker has for a job before it is delivered again.",
  },
  {
    path: "channels.*.done_on",
    kind: word("a way to finish a job", "answer", "puback"),
    default: "answer",
    only: QUEUE,
    doc: "What finishes a job: publishing `ack` to its Response Topic, or the PUBACK, which lets " +
      "MQTT 3.1.1 clients work.",
  },
  {
    path: "channels.*.job_expires_after",
    kind: seconds(),
    default: { says: "never" },
    only: QUEUE,
    doc: "The age at which an unfinished job becomes a dead letter.",
  },
  { path: "channels.*.retry", kind: block, only: QUEUE, doc: "How failed jobs are retried." },
  {
    path: "channels.*.retry.max_attempts",
    kind: count(1),
    default: "5",
    doc: "The failed attempts after which a job becomes a dead letter.",
  },
  {
    path: "channels.*.retry.count_lost_connections",
    kind: flag,
    default: "false",
    doc: "Whether a connection that is not closed cleanly counts as a failed attempt of the " +
      "worker's oldest job.",
  },
  {
    path: "channels.*.retry.backoff",
    field: false,
    kind: word("a backoff", "none", "linear", "exponential"),
    default: { says: "none" },
    doc: "After each further failure, `linear` adds `backoff_base` to the delay, and " +
      "`exponential` doubles it. Set both keys together.",
  },
  {
    path: "channels.*.retry.backoff_base",
    field: false,
    kind: seconds(),
    doc: "The delay after the first failure.",
  },
  {
    path: "channels.*.dlq_retention_period",
    field: false,
    kind: seconds("1s", undefined, KEEP),
    default: DEFAULT_PERIOD,
    only: QUEUE,
    doc: "How long dead letters are kept, counted from their death.",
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
