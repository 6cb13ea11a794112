/** Tells `--check-config` what the configured limits would delete from the stored channels. */
import type { Configuration, ProviderConfiguration } from "../config/configuration.ts";
import {
  datedFrom,
  fromMilliseconds,
  systemClock,
  toMilliseconds,
} from "../platform/time/clock.ts";
import {
  type LimitedStore,
  limitedStores,
  lossByAge,
  lossBySize,
  oldestOf,
} from "../server/dry_run/channel_losses.ts";
import { SLACK_MS, withWait } from "../server/dry_run/losses.ts";
import {
  type ChannelCounters,
  type ChannelData,
  recordAt,
} from "../storage/channels/channel_data.ts";
import { DatabaseChannels } from "../storage/channels/database.ts";
import { SnapshotChannels } from "../storage/channels/snapshots.ts";
import { openStored } from "../storage/opening/open_stored.ts";
import { FIRST_OFFSET, type Message } from "../storage/record.ts";
import { UntouchedDirectory } from "../storage/snapshot/dry_run.ts";

/** @throws Error if the channels cannot be read */
export async function retentionWarnings(
  provider: ProviderConfiguration,
  configuration: Configuration,
): Promise<string[]> {
  const stores = limitedStores(configuration).filter(({ storage, periodMs, bytes }) =>
    storage === provider.name && (periodMs ?? bytes) !== undefined
  );
  if (stores.length === 0) return [];
  const warningsIn = async (data: ChannelData, ranUntil = 0) => {
    const warnings: string[] = [];
    for (const store of stores) {
      for await (const says of lossesOf(store, data, ranUntil)) {
        warnings.push(withWait(says, configuration, store.type !== "queue"));
      }
    }
    return warnings;
  };
  if (provider.type !== "memory") {
    await using data = await openStored(provider);
    return await warningsIn(new DatabaseChannels(data, await data.tables()), data.ranUntil);
  }
  const folder = provider.snapshotDir;
  if (folder === undefined) return [];
  await using data = new SnapshotChannels(folder, await new UntouchedDirectory(folder).list());
  return await warningsIn(data);
}

/** Leaves out what unchanged limits would delete too, because no sweep has reached it yet. */
async function* lossesOf(store: LimitedStore, data: ChannelData, ranUntil: number) {
  const channel = await data.channel(store.name);
  if (channel?.kind !== store.type) return;
  const { records, bytes, times } = await data.contents(channel);
  const [first, last] = times?.map(toMilliseconds) ?? [0, 0];
  const seen = Math.max(ranUntil, last, toMilliseconds(data.savedAt ?? 0n));
  const lastRun = Math.min(Date.now(), seen) - SLACK_MS;
  const swept = lastRun - 1.1 * (store.periodMs ?? Infinity);
  if (records > 0 && first < swept) {
    const oldest = await oldestOf(store, firstToExpire(data, channel), systemClock.wall());
    if (oldest < swept) yield lossByAge(store, oldest);
  }
  if (store.bytes === undefined || bytes <= store.bytes) return;
  const { floor } = channel;
  const settled = await data.firstAtOrAfter(channel, fromMilliseconds(lastRun), floor) - floor;
  if (floor === FIRST_OFFSET || bytes * settled / records > 1.1 * store.bytes) {
    yield lossBySize(store, bytes);
  }
}

/** Yields the first dated record, the first jobs, or all values. */
async function* firstToExpire(data: ChannelData, channel: ChannelCounters): AsyncIterable<Message> {
  if (channel.kind === "append") {
    const offset = await data.firstAtOrAfter(channel, datedFrom(systemClock.wall()), channel.floor);
    const record = await recordAt(data, channel, offset);
    if (record !== undefined) yield record.message;
    return;
  }
  for await (const page of data.pages(channel, { from: 0, end: channel.next })) {
    for (const found of page) if ("message" in found) yield found.message;
    if (channel.kind === "queue") return;
  }
}
