/** Looks for stored data that a configuration leaves behind. It changes no file. */
import { basename, dirname, join } from "node:path/posix";
import type { Configuration, ProviderConfiguration } from "../../config/configuration.ts";
import { defaultLocation } from "../../config/defaults/storage.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { DEFAULT_PROVIDER_NAME } from "../../config/table/storage.ts";
import { isSnapshotFile } from "../../storage/snapshot/files/file_names.ts";
import { ifReachable, inUse, placeOf, realPath } from "../places.ts";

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

/** Returns those of the named providers that are known to hold no data. */
export async function emptyProviders(
  configuration: Configuration,
  names: readonly string[],
): Promise<string[]> {
  const empty: string[] = [];
  for (const name of names) {
    // A start reports a provider that it cannot read, and so does `--check-config --strict`.
    const provider = configuration.storage.providers.get(name)!;
    if (await isEmpty(provider, configuration).catch(() => false)) empty.push(name);
  }
  return empty;
}

async function isEmpty(
  provider: ProviderConfiguration,
  { session, retained }: Configuration,
): Promise<boolean> {
  if (provider.type !== "memory") {
    return !await (await import("../../storage/opening/open_stored.ts")).holdsData(provider);
  }
  if (provider.snapshotDir !== undefined) return !hasSnapshots(provider.snapshotDir);
  // A provider for a few channels that keeps nothing is empty at each start on purpose.
  return [session.storage, retained.storage].includes(provider.name);
}

function hasSnapshots(folder: string): boolean {
  return namesIn(folder).some(isSnapshotFile);
}

function namesIn(folder: string): string[] {
  return ifReachable(() => Array.from(Deno.readDirSync(folder), ({ name }) => name)) ?? [];
}
