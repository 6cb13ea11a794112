/** Opens one provider of a stopped broker, for a command that writes to it. */
import { existsSync, lchownSync } from "node:fs";
import { dirname } from "node:path/posix";
import { storesOf } from "../../broker/broker.ts";
import type {
  Configuration,
  ProviderConfiguration,
  SqliteProviderConfiguration,
} from "../../config/configuration.ts";
import { ImportStopped } from "../../import/reading.ts";
import { behindLinks } from "../../platform/files.ts";
import { errorText, LogfmtLog } from "../../platform/log/log.ts";
import { visible } from "../../platform/text/visible.ts";
import { systemClock as clock } from "../../platform/time/clock.ts";
import { HeapTimers } from "../../platform/time/timers.ts";
import { MadeFolders } from "../../server/folders.ts";
import { loadProviderTypes, makeProviders } from "../../server/providers.ts";
import type { Provider } from "../../storage/contract.ts";
import { BESIDE_DATABASE } from "../../storage/migrate/steps/places.ts";
import {
  isSnapshotFile,
  LOCK_FILE,
  MANIFEST_FILE,
} from "../../storage/snapshot/files/file_names.ts";
import { refuseForeignLog } from "../../storage/damage/files/foreign_log.ts";
import { REVISION } from "../../version.ts";
import type { Dependencies } from "../main.ts";

/**
 * Opens the provider as a start does, so it takes the same lock and makes the same tables. What
 * `work` has written is on the disk when this resolves.
 */
export async function withStorage(
  configuration: Configuration,
  storage: string,
  on: Dependencies,
  work: (provider: Provider) => Promise<void>,
): Promise<void> {
  const log = new LogfmtLog(
    configuration.brokerId,
    "error",
    clock,
    on.stderr,
    configuration.secrets,
  );
  const failed = (error: unknown) => on.stderr(`saguin: ${visible(errorText(error))}\n`);
  const timers = new HeapTimers(clock, failed);
  const settings = configuration.storage.providers.get(storage)!;
  try {
    if (settings.type === "sqlite") refuseForeignLog(settings.filePath);
    const path = pathOf(settings);
    if (path !== undefined && !existsSync(path)) new MadeFolders().make(configuration, log);
  } catch (error) {
    throw new ImportStopped(errorText(error));
  }
  // A command promises nothing before its end, so its commits need not wait for the disk.
  const unflushed = withSqliteSettings(configuration, { acknowledge: "committed" });
  const provider = makeProviders(unflushed, {
    clock,
    timers,
    log,
    revision: REVISION,
    spawn: on.spawn!,
    types: await loadProviderTypes(configuration),
    onFatal: failed,
  }).get(storage)!;
  const handOver = handingOver(settings);
  try {
    await provider.awaitLease?.(new AbortController().signal);
    await provider.open(storesOf(configuration, storage));
    handOver();
    await work(provider).then(() => provider.flush?.()).finally(() => provider.close());
  } finally {
    timers.stop();
    handOver();
  }
}

/** Returns the configuration with these changes to each SQLite provider. */
export function withSqliteSettings(
  configuration: Configuration,
  changes: Partial<SqliteProviderConfiguration>,
): Configuration {
  const providers = new Map(configuration.storage.providers);
  for (const [name, settings] of providers) {
    if (settings.type === "sqlite") providers.set(name, { ...settings, ...changes });
  }
  return { ...configuration, storage: { ...configuration.storage, providers } };
}

/** Returns the provider's database or snapshot directory, if it has one on this machine. */
export function pathOf(settings: ProviderConfiguration): string | undefined {
  if (settings.type === "postgresql") return undefined;
  return settings.type === "sqlite" ? settings.filePath : settings.snapshotDir;
}

/** Returns a function that gives the files that root has made to the user who runs the broker. */
function handingOver(settings: ProviderConfiguration): () => void {
  const place = pathOf(settings);
  if (Deno.uid() !== 0 || place === undefined) return () => {};
  const path = behindLinks(place);
  const { uid } = Deno.statSync(existsSync(path) ? path : dirname(path));
  const files = () =>
    settings.type === "sqlite"
      ? ["", ...BESIDE_DATABASE, ".lock", ".disk-reserve"].map((side) => path + side)
      : [...Deno.readDirSync(path)].map(({ name }) => name)
        .filter((name) => isSnapshotFile(name) || name === MANIFEST_FILE || name === LOCK_FILE)
        .map((name) => `${path}/${name}`);
  return () => {
    for (const file of files().filter((file) => existsSync(file))) lchownSync(file, uid!, -1);
  };
}
