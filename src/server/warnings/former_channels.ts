/** Looks for the stored channels that a configuration leaves behind. It changes no file. */
import { type Broker, storesOf } from "../../broker/broker.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import {
  type FormerChannel,
  formerWarning,
  holdsEntries,
} from "../../broker/channels/former/description.ts";
import type { SkippedChannel } from "../../broker/channels/former/former_channels.ts";
import type { Configuration, ProviderConfiguration } from "../../config/configuration.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { StoreKind } from "../../storage/contract.ts";
import { ENTRIES } from "../../storage/database/start/unclaimed.ts";
import { FileDirectory } from "../../storage/snapshot/files/directory.ts";
import { openLeavingNoFile } from "../../storage/sqlite/workers/connection/connection.ts";
import { channelsOfStores, entriesIn } from "../../storage/opening/unconfigured.ts";
import { inUse, placeOf, realPath } from "../places.ts";

type Inspector = "start" | "check";

/** Tells a starting broker of its former channels, and warns of those that hold something. */
export async function findFormerChannels(
  { former, context: { log } }: Broker,
  configuration: Configuration,
): Promise<void> {
  const { found, unread } = await ofClosedProviders(configuration, "start");
  for (const { provider, reason } of unread) {
    log.warn("cannot read a provider that nothing uses", { provider, error: reason });
  }
  await former.load(found, [...unread, ...spareServers(configuration)]);
  logFormerChannels(former.all, configuration, log);
}

export function logFormerChannels(
  found: readonly FormerChannel[],
  { channels }: Configuration,
  log: Log,
): void {
  for (const each of found.filter(holdsEntries)) {
    log.warn("the configuration leaves a channel's data out of reach", {
      channel: each.name,
      provider: each.provider,
      how: formerWarning(each, channels),
    });
  }
}

/** Returns the running channels that a restart with `configuration` would leave behind. */
export function leavingChannels(
  { channels }: Broker,
  configuration: Configuration,
): FormerChannel[] {
  const used = providersInUse(configuration);
  const leaving = channels.filter(({ name, provider }) =>
    !configuration.channels.some((each) => each.name === name && each.storage === provider.name)
  );
  return [...Map.groupBy(leaving, ({ provider }) => provider.name)].flatMap(([provider, own]) => {
    const settings = configuration.storage.providers.get(provider);
    // A stop empties such a provider anyway.
    if (settings?.type === "memory" && settings.snapshotDir === undefined) return [];
    // A provider that was only renamed keeps its data, and a start warns of a place that is left.
    if (settings === undefined) return [];
    return channelsOfStores(
      own.map(({ name, kind, store }) => ({ channel: name, kind, entries: entriesIn(store) })),
    ).map((channel) => ({ ...channel, provider, isClosed: !used.has(provider) }));
  });
}

/** @param read the providers in use that the check could read */
export async function formerChannelWarnings(
  configuration: Configuration,
  read: readonly string[],
): Promise<string[]> {
  const { found } = await ofClosedProviders(configuration, "check");
  for (const name of read) {
    const provider = configuration.storage.providers.get(name)!;
    // The dry run of a start reports a provider in use that cannot be read.
    found.push(...await storedIn(provider, configuration, "check").catch(() => []));
  }
  return found.filter(holdsEntries).map((each) => formerWarning(each, configuration.channels));
}

/**
 * A PostgreSQL server that nothing uses is not asked for its channels, because it may be out of reach
 * for good, and every start would wait for it.
 */
function spareServers(configuration: Configuration): SkippedChannel[] {
  const used = providersInUse(configuration);
  const reason =
    "nothing uses it, so it is not open; delete its data yourself, or take it out of the file";
  return [...configuration.storage.providers.values()]
    .filter(({ name, type }) => type === "postgresql" && !used.has(name))
    .map(({ name }) => ({ provider: name, reason }));
}

/** Reads the files of the providers that are not opened, because they have lost their last channel. */
async function ofClosedProviders(configuration: Configuration, by: Inspector) {
  const used = providersInUse(configuration);
  const seen = new Set(inUse(configuration).map((provider) => realPath(placeOf(provider))));
  const found: FormerChannel[] = [];
  const unread: SkippedChannel[] = [];
  for (const provider of configuration.storage.providers.values()) {
    const place = realPath(placeOf(provider));
    if (used.has(provider.name) || place === undefined || seen.has(place)) continue;
    seen.add(place);
    try {
      for (const channel of await storedIn(provider, configuration, by)) {
        if (holdsEntries(channel)) found.push({ ...channel, isClosed: true });
      }
    } catch (error) {
      unread.push({ provider: provider.name, reason: errorText(error) });
    }
  }
  return { found, unread };
}

async function storedIn(
  provider: ProviderConfiguration,
  configuration: Configuration,
  by: Inspector,
): Promise<FormerChannel[]> {
  const found = await unconfiguredIn(provider, configuration, by);
  return found.map((channel) => ({ ...channel, provider: provider.name }));
}

async function unconfiguredIn(
  provider: ProviderConfiguration,
  configuration: Configuration,
  by: Inspector,
) {
  const configured = storesOf(configuration, provider.name);
  if (provider.type === "memory") {
    if (provider.snapshotDir === undefined) return [];
    const { unconfiguredSnapshots } = await import("../../storage/snapshot/unconfigured_files.ts");
    return await unconfiguredSnapshots(new FileDirectory(provider.snapshotDir), configured);
  }
  const { openStored } = await import("../../storage/opening/open_stored.ts");
  // A copy of the file at each start would wear an SD card.
  const openFile = (path: string) => openLeavingNoFile(path, by === "start");
  await using data = await openStored(provider, { openFile });
  // Only the rows of these channels are counted.
  const names = configured.map(({ channel }) => `'${channel.replaceAll("'", "''")}'`);
  const rows = await Array.fromAsync(data.rows(
    "channels",
    `SELECT name, kind, ${ENTRIES} FROM channels ` +
      `WHERE name NOT IN (${["''", ...names]}) AND name NOT LIKE '$%' ORDER BY name`,
  ));
  return channelsOfStores(rows.map(([channel, kind, entries]) => (
    { channel: channel as string, kind: kind as StoreKind, entries: Number(entries) }
  )));
}
