/** Looks for stored data that a configuration leaves behind. It changes no file. */
import { basename, dirname, join } from "node:path/posix";
import { providersInUse } from "../../broker/broker.ts";
import type { Configuration, ProviderConfiguration } from "../../config/configuration.ts";
import { defaultLocation } from "../../config/defaults/storage.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { DEFAULT_PROVIDER_NAME } from "../../config/table/storage.ts";
import { errorText } from "../../platform/log/log.ts";
import { isSnapshotFile } from "../../storage/snapshot/file_names.ts";

interface EmptyProvider {
  readonly name: string;
  /** Why it is not certain that the provider is empty. */
  readonly unread?: string;
}

/**
 * Returns the databases and snapshot folders that no provider uses, among those that the file names
 * or that an earlier form of it had by default.
 */
export function unusedData({ configuration, settings }: ConfigurationPair): string[] {
  const { providers } = configuration.storage;
  const { folders, written } = settings.formerPlaces;
  const used = inUse(configuration).flatMap((provider) => placeOf(provider) ?? []);
  const named = [...providers.values()].flatMap((provider) => placeOf(provider) ?? []);
  const defaults = [DEFAULT_PROVIDER_NAME, ...providers.keys()]
    .flatMap((name) => [defaultLocation(name, "sqlite"), defaultLocation(name, "memory")]);
  const candidates = [
    ...named,
    ...written,
    // `--data` keeps the name of a written file.
    ...folders.flatMap((folder) => written.map((path) => join(folder, basename(path)))),
    // A provider that was renamed or removed has left its data under its old name.
    ...folders.flatMap((folder) =>
      namesIn(folder).filter((name) => /\.db$|-snapshots$/.test(name)).sort()
        .map((name) => join(folder, name))
    ),
    // Other folders may be shared with other programs, so only the default names count there.
    ...used.flatMap((path) => defaults.map((name) => join(dirname(path), name))),
  ];
  const seen = new Set(used.map(realPath));
  return candidates.filter((path) => {
    const real = realPath(path);
    if (real === undefined || seen.has(real)) return false;
    seen.add(real);
    const found = Deno.statSync(real);
    return found.isDirectory ? hasSnapshots(real) : found.size > 0;
  });
}

/** Returns the providers in use that hold no data. */
export async function emptyProviders(configuration: Configuration): Promise<EmptyProvider[]> {
  const empty: EmptyProvider[] = [];
  for (const provider of inUse(configuration)) {
    const { name } = provider;
    try {
      if (await isEmpty(provider, configuration)) empty.push({ name });
    } catch (error) {
      empty.push({ name, unread: errorText(error) });
    }
  }
  return empty;
}

async function isEmpty(
  provider: ProviderConfiguration,
  { session, retained }: Configuration,
): Promise<boolean> {
  if (provider.type !== "memory") {
    return !await (await import("../../storage/inspect.ts")).holdsData(provider);
  }
  if (provider.snapshotDir !== undefined) return !hasSnapshots(provider.snapshotDir);
  // A provider for a few channels that keeps nothing is empty at each start on purpose.
  return [session.storage, retained.storage].includes(provider.name);
}

function inUse(configuration: Configuration): ProviderConfiguration[] {
  return [...providersInUse(configuration)].map((name) =>
    configuration.storage.providers.get(name)!
  );
}

function placeOf(provider: ProviderConfiguration): string | undefined {
  if (provider.type === "sqlite") return provider.filePath;
  return provider.type === "memory" ? provider.snapshotDir : undefined;
}

function hasSnapshots(folder: string): boolean {
  return namesIn(folder).some(isSnapshotFile);
}

function namesIn(folder: string): string[] {
  return ifReachable(() => Array.from(Deno.readDirSync(folder), ({ name }) => name)) ?? [];
}

function realPath(path: string): string | undefined {
  return ifReachable(() => Deno.realPathSync(path));
}

/** Most of the places are guesses. One that is missing or closed must not stop a start. */
function ifReachable<T>(look: () => T): T | undefined {
  try {
    return look();
  } catch {
    return undefined;
  }
}
