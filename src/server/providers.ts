import { providersInUse } from "../config/providers_in_use.ts";
import type {
  ChannelConfiguration,
  Configuration,
  ProviderConfiguration,
} from "../config/configuration.ts";
import type { Clock } from "../platform/time/clock.ts";
import { behindLinks } from "../platform/files.ts";
import type { Log, LogFields } from "../platform/log/log.ts";
import type { Timers } from "../platform/time/timers.ts";
import { type Provider, reserveOf } from "../storage/contract.ts";
import type { MemoryProvider } from "../storage/memory/provider.ts";
import type { PostgresqlProvider } from "../storage/postgresql/postgresql_provider.ts";
import { FileDirectory } from "../storage/snapshot/files/directory.ts";
import type { SqliteProvider, SqliteProviderOptions } from "../storage/sqlite/provider.ts";
import type { Recovery } from "../storage/damage/recovery/recovery.ts";

/** The classes of the providers that a configuration uses. The others' code is not loaded. */
interface ProviderTypes {
  memory?: typeof MemoryProvider;
  sqlite?: typeof SqliteProvider;
  postgresql?: typeof PostgresqlProvider;
}

interface ProviderOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Log;
  /** Recorded in new databases and in snapshot files. */
  readonly revision: string;
  readonly spawn: (name: string) => Worker;
  readonly types: ProviderTypes;
  readonly recoveries?: ReadonlyMap<string, Recovery>;
  /** Called when a provider fails permanently. The broker then stops with an error. */
  readonly onFatal: (error: Error) => void;
}

export async function loadProviderTypes(configuration: Configuration): Promise<ProviderTypes> {
  const types: ProviderTypes = {};
  for (const name of providersInUse(configuration)) {
    switch (configuration.storage.providers.get(name)!.type) {
      case "memory":
        types.memory = (await import("../storage/memory/provider.ts")).MemoryProvider;
        break;
      case "sqlite":
        types.sqlite = (await import("../storage/sqlite/provider.ts")).SqliteProvider;
        break;
      case "postgresql":
        types.postgresql =
          (await import("../storage/postgresql/postgresql_provider.ts")).PostgresqlProvider;
    }
  }
  return types;
}

/** Creates the providers that the configuration uses, without opening them. */
export function makeProviders(
  configuration: Configuration,
  options: ProviderOptions,
): ReadonlyMap<string, Provider> {
  const reserveBytes = reserveOf(configuration.limits);
  const used = providersInUse(configuration);
  const providers = new Map<string, Provider>();
  for (const [name, settings] of configuration.storage.providers) {
    if (used.has(name)) {
      const extensions = {
        amqp: configuration.amqp?.storage === name,
        ingest: configuration.ingest?.storage === name ? configuration.ingest.tables : [],
      };
      providers.set(name, make(settings, reserveBytes, extensions, options));
    } else {
      options.log.info("a storage provider is configured and keeps nothing", {
        provider: name,
      });
    }
  }
  const inUse = [...configuration.storage.providers.values()].filter(({ name }) => used.has(name));
  sayWhatIsLost(inUse, configuration.channels, options.log);
  saySumOfMemory(inUse, options.log);
  return providers;
}

function sayWhatIsLost(
  inUse: readonly ProviderConfiguration[],
  channels: readonly ChannelConfiguration[],
  log: Log,
): void {
  const forgetful = inUse.filter((each) =>
    each.type === "memory" && each.snapshotDir === undefined
  );
  const emptied = channels.filter(({ storage }) => forgetful.some(({ name }) => name === storage));
  const fields = emptied.length === 0
    ? {}
    : { channels: emptied.length, names: emptied.map(({ name }) => name).join(",") };
  if (forgetful.length === inUse.length) {
    log.warn(
      "all data and sessions are lost at a stop; use a sqlite provider or set snapshot_dir",
      fields,
    );
  } else if (emptied.length > 0 && emptied.length === channels.length) {
    log.warn(
      "all channels are emptied at a stop; give them a provider that writes to disk",
      fields,
    );
  } else if (emptied.length > 0) {
    log.info("a stop empties the channels that are in memory without a snapshot", fields);
  }
}

/** Gives details only while snapshots are written, because only that step can take minutes. */
export function stopProgress(providers: ReadonlyMap<string, Provider>): LogFields {
  for (const [name, { saving }] of providers) {
    if (saving !== undefined) return { step: "writing snapshots", provider: name, ...saving };
  }
  return { step: "closing connections and storage" };
}

/** Logs the sum so that an operator can compare it with the machine's memory. */
function saySumOfMemory(inUse: readonly ProviderConfiguration[], log: Log): void {
  const memory = inUse.filter(({ type }) => type === "memory");
  const bounds = memory.flatMap(({ maxBytes }) => maxBytes ?? []);
  if (bounds.length === 0) return;
  log.info("memory providers may hold this much together", {
    max_bytes: bounds.reduce((sum, bytes) => sum + bytes),
    providers: memory.length,
    without_bound: memory.length - bounds.length,
  });
}

function make(
  settings: ProviderConfiguration,
  reserveBytes: number,
  extensions: Pick<SqliteProviderOptions, "amqp" | "ingest">,
  options: ProviderOptions,
): Provider {
  const { clock, timers, log, revision, spawn, onFatal, types } = options;
  const { name, maxBytes } = settings;
  if (settings.type === "memory") {
    const { snapshotDir } = settings;
    return new types.memory!({
      name,
      maxBytes,
      reserveBytes,
      clock,
      log,
      ...(snapshotDir !== undefined && {
        snapshots: { directory: new FileDirectory(snapshotDir), revision },
      }),
    });
  }
  if (settings.type === "postgresql") {
    return new types.postgresql!({
      ...settings,
      ...options,
      ...extensions,
      reserveBytes,
    });
  }
  return new types.sqlite!({
    name,
    filePath: behindLinks(settings.filePath),
    maxBytes,
    reserveBytes,
    acknowledge: settings.acknowledge,
    publishCommit: settings.publishCommit,
    readConnections: settings.readConnections,
    flushIntervalMs: settings.flushIntervalMs,
    lockTimeoutMs: settings.lockTimeoutMs,
    pageSize: settings.pageSize,
    fileMode: settings.fileMode,
    fileGroup: settings.fileGroup,
    hasScheduledBackups: settings.backupDir !== undefined,
    clock,
    timers,
    log,
    revision,
    ...extensions,
    recovery: options.recoveries?.get(name),
    spawn,
    onFatal,
  });
}
