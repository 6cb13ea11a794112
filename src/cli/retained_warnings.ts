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
import { decodeChannels } from "../storage/snapshot/decode.ts";
import { openFile } from "../storage/snapshot/file_header.ts";
import { channelFile } from "../storage/snapshot/file_names.ts";
import { FileKind } from "../storage/snapshot/format.ts";
import { openLeavingNoFile, sizeOf } from "../storage/sqlite/workers/connection.ts";
import { TopicHolders } from "../topics/holder.ts";
import { counted } from "./counted.ts";
import { iterate } from "../storage/sqlite/workers/statements.ts";

export interface RetainedWarnings {
  readonly warnings: readonly string[];
  readonly note?: string;
}

interface RetainedTopic {
  readonly topic: string;
  readonly timestamp: Nanoseconds;
}

/**
 * Files are read without a lock. This count covers neither PostgreSQL nor the memory of a running
 * broker, so a `note` says what was not counted.
 */
export function retainedWarnings(
  { channels, retained, storage }: Configuration,
): RetainedWarnings {
  const keepsAll = (channel: ChannelConfiguration) =>
    channel.type === "latest" && channel.retentionPeriodMs === undefined;
  if (channels.every(keepsAll)) return { warnings: [] };
  const provider = storage.providers.get(retained.storage)!;
  const holders = new TopicHolders(
    channels.flatMap((channel) => channel.filters.map((filter) => [filter, channel] as const)),
  );
  const lost = new Map<ChannelConfiguration, { count: number; readonly example: string }>();
  let uncounted = {
    sqlite: undefined,
    memory: "those in the memory of a running broker were not counted",
    postgresql: "those in PostgreSQL were not counted",
  }[provider.type];
  try {
    for (const { topic, timestamp } of retainedTopics(provider)) {
      const channel = holders.holder(topic);
      if (channel === undefined || !deletes(channel, timestamp)) continue;
      if (!lost.has(channel)) lost.set(channel, { count: 0, example: topic });
      lost.get(channel)!.count++;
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

function retainedTopics(provider: ProviderConfiguration): Iterable<RetainedTopic> {
  if (provider.type === "sqlite") return inDatabase(provider.filePath);
  if (provider.type !== "memory" || provider.snapshotDir === undefined) return [];
  return inSnapshot(`${provider.snapshotDir}/${channelFile(RETAINED)}`);
}

function* inDatabase(filePath: string): Iterable<RetainedTopic> {
  if (sizeOf(filePath) === 0) return;
  const database = openLeavingNoFile(filePath);
  try {
    yield* iterate<RetainedTopic>(
      database,
      "SELECT topic, timestamp FROM latest_values WHERE channel = ? AND length(payload) > 0",
      [RETAINED],
      "bigints",
    );
  } finally {
    database.close();
  }
}

function inSnapshot(path: string): Iterable<RetainedTopic> {
  if (sizeOf(path) === 0) return [];
  const { body, format } = openFile(Deno.readFileSync(path), FileKind.Channels);
  return decodeChannels(body, undefined, format).flatMap(({ records }) => records)
    .map(({ message }) => message).filter(({ payload }) => payload.length > 0);
}
