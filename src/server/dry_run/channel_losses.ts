/** Says what the limits of a channel delete of its data. The check and a reload each read that data. */
import type { ChannelConfiguration, Configuration } from "../../config/configuration.ts";
import { writeDuration, writeSize } from "../../config/values/units.ts";
import { isUndated, type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import { RETAINED, type StoreKind } from "../../storage/contract.ts";
import { diedAt } from "../../storage/jobs/death_time.ts";
import type { Message } from "../../storage/record.ts";

/** A channel, a queue's dead letters or the retained messages, with their configured limits. */
export interface LimitedStore {
  readonly name: string;
  readonly type: StoreKind;
  readonly storage: string;
  readonly periodMs: number | undefined;
  readonly bytes?: number | undefined;
  readonly deadLetterOf?: string | undefined;
}

export function limitedStores({ channels, retained }: Configuration): LimitedStore[] {
  const { storage, retentionPeriodMs: periodMs } = retained;
  return [...channels.map(limitedChannel), { name: RETAINED, type: "latest", storage, periodMs }];
}

function limitedChannel(channel: ChannelConfiguration): LimitedStore {
  const { name, type, storage } = channel;
  const periodMs = type === "queue" ? channel.jobExpiresAfterMs : channel.retentionPeriodMs;
  if (type !== "append") return { name, type, storage, periodMs };
  const { retentionBytes: bytes, deadLetterOf } = channel;
  return { name, type, storage, periodMs, bytes, deadLetterOf };
}

/** Returns the earliest Unix time in ms from which the period counts for one of them, or Infinity. */
export async function oldestOf(
  { name, type, deadLetterOf }: LimitedStore,
  messages: AsyncIterable<Message>,
  now: Nanoseconds,
): Promise<number> {
  let oldest = Infinity;
  for await (const message of messages) {
    if (type === "latest" && message.payload.length === 0) continue;
    const at = deadLetterOf === undefined ? message.timestamp : diedAt(message);
    if (expiresByAge(name, message.topic, at, now)) oldest = Math.min(oldest, toMilliseconds(at));
  }
  return oldest;
}

export function expiresByAge(
  store: string,
  topic: string,
  at: Nanoseconds,
  now: Nanoseconds,
): boolean {
  // The broker renews or spares its own retained messages.
  return !(store === RETAINED && topic.startsWith("$")) && at !== 0n && !isUndated(at, now);
}

export function lossByAge(store: LimitedStore, oldestMs: number): string {
  const period = writeDuration(store.periodMs!);
  const does = store.type === "queue"
    ? `job_expires_after ${period} makes dead letters of jobs of channel ${store.name}`
    : deletion(store, `retention_period ${period}`);
  const day = new Date(oldestMs).toISOString().slice(0, 10);
  return `${does}, which go back to ${day}; to keep them, write a longer one`;
}

export function lossBySize(store: LimitedStore, storedBytes: number): string {
  const percent = Math.max(1, Math.floor(100 * (1 - store.bytes! / storedBytes)));
  return deletion(store, `retention_bytes ${writeSize(store.bytes!)}`) +
    `, about the oldest ${percent}%; to keep them, write a larger one`;
}

function deletion({ name, type, deadLetterOf }: LimitedStore, setting: string): string {
  if (name === RETAINED) return `broker.retained.${setting} deletes retained messages`;
  if (deadLetterOf) return `dlq_${setting} deletes dead letters of channel ${deadLetterOf}`;
  return `${setting} deletes ${type === "latest" ? "values" : "records"} of channel ${name}`;
}
