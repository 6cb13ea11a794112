/** Tells `--check-config` which retained messages the configured channels would delete. */
import type {
  ChannelConfiguration,
  Configuration,
  ProviderConfiguration,
} from "../config/configuration.ts";
import {
  ageOf,
  fromMilliseconds,
  isUndated,
  type Nanoseconds,
  systemClock,
} from "../platform/time/clock.ts";
import { errorText } from "../platform/log/log.ts";
import { RETAINED } from "../storage/contract.ts";
import { decodeChannels } from "../storage/snapshot/encoding/decode.ts";
import { openFile } from "../storage/snapshot/encoding/file_header.ts";
import { channelFile } from "../storage/snapshot/files/file_names.ts";
import { FileKind } from "../storage/snapshot/encoding/format.ts";
import { sizeOf } from "../storage/sqlite/workers/connection/connection.ts";
import { holdersOf } from "../topics/holder.ts";
import { counted } from "../platform/text/counted.ts";
import { openStored } from "../storage/opening/open_stored.ts";

interface RetainedWarnings {
  readonly warnings: readonly string[];
  readonly note?: string;
}

interface RetainedTopic {
  readonly topic: string;
  readonly timestamp: Nanoseconds;
}

/**
 * A `note` says what was not counted.
 * @param reached the providers that the check could read. It does not wait for another server.
 */
export async function retainedWarnings(
  { channels, retained, storage }: Configuration,
  reached: readonly ProviderConfiguration[],
): Promise<RetainedWarnings> {
  const keepsAll = (channel: ChannelConfiguration) =>
    channel.type === "latest" && channel.retentionPeriodMs === undefined;
  if (channels.every(keepsAll)) return { warnings: [] };
  const provider = reached.find(({ name }) => name === retained.storage) ??
    storage.providers.get(retained.storage)!;
  const holders = holdersOf(channels);
  const lost = new Map<ChannelConfiguration, { count: number; readonly example: string }>();
  const isAway = provider.type === "postgresql" && !reached.includes(provider);
  let uncounted = isAway ? "those in PostgreSQL were not counted" : undefined;
  if (provider.type === "memory") {
    uncounted = "those in the memory of a running broker were not counted";
  }
  try {
    for await (const { topic, timestamp } of isAway ? [] : retainedTopics(provider)) {
      const channel = holders.holder(topic);
      if (channel === undefined || !deletes(channel, timestamp)) continue;
      lost.getOrInsert(channel, { count: 0, example: topic }).count++;
    }
  } catch (error) {
    uncounted = `they were not counted, because provider ${provider.name} cannot be read: ` +
      errorText(error);
  }
  return {
    warnings: Array.from(lost, ([{ name, type }, { count, example }]) => {
      const advice = type === "latest"
        ? "give the channel retention_period: none"
        : "use a table for history, or a channel of type latest with retention_period: none";
      const messages = counted(count, "retained message", "retained messages");
      return `channel ${name} would delete ${messages}, such as that of ${example}; ` +
        `to keep them, ${advice}`;
    }),
    note: uncounted &&
      "a new channel deletes the retained messages of its topics, unless its type is latest and " +
        `they are younger than its retention_period; ${uncounted}`,
  };
}

/** A message that moves into a `latest` channel keeps its age. */
function deletes(channel: ChannelConfiguration, timestamp: Nanoseconds): boolean {
  if (channel.type !== "latest") return true;
  return channel.retentionPeriodMs !== undefined && timestamp !== 0n &&
    !isUndated(timestamp, systemClock.wall()) &&
    ageOf(timestamp, systemClock.wall()) > fromMilliseconds(channel.retentionPeriodMs);
}

async function* retainedTopics(provider: ProviderConfiguration): AsyncIterable<RetainedTopic> {
  if (provider.type === "memory") {
    if (provider.snapshotDir) yield* inSnapshot(`${provider.snapshotDir}/${channelFile(RETAINED)}`);
    return;
  }
  await using data = await openStored(provider);
  const sql = `SELECT topic, timestamp FROM latest_values
    WHERE channel = '${RETAINED}' AND length(payload) > 0 ORDER BY topic`;
  for await (const [topic, timestamp] of data.rows("latest_values", sql)) {
    yield { topic: topic as string, timestamp: BigInt(timestamp as number | bigint) };
  }
}

function inSnapshot(path: string): Iterable<RetainedTopic> {
  if (sizeOf(path) === 0) return [];
  const { body, format } = openFile(Deno.readFileSync(path), FileKind.Channels);
  return decodeChannels(body, undefined, format).flatMap(({ records }) => records)
    .map(({ message }) => message).filter(({ payload }) => payload.length > 0);
}
