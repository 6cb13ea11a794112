/** Says what a start would make of the stored data. It takes no lock and changes nothing. */
import { demandRecoverable } from "../../amqp/stored_names.ts";
import { parseUser } from "../../auth/users/store.ts";
import { storesOf } from "../../broker/broker.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import type { Configuration, ProviderConfiguration } from "../../config/configuration.ts";
import { behindLinks } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { demandLockFile } from "../../storage/opening/lock.ts";
import { isReadOnly } from "../../storage/sqlite/errors/result_codes.ts";
import { withinReach } from "../../storage/postgresql/client/reach.ts";
import { dryRunSnapshots } from "../../storage/snapshot/dry_run.ts";
import { grantAccess } from "../../storage/sqlite/provider.ts";
import { hasForeignLog } from "../../storage/damage/files/foreign_log.ts";
import { isEmptied } from "../../storage/damage/files/log_file.ts";
import { reserveOf } from "../../storage/contract/publish.ts";
import { Unanswered, Unreadable } from "../../storage/contract/stored_data.ts";
import { refuseUnfinishedDatabase } from "../../storage/opening/unfinished.ts";
import { demandFolders } from "../folders.ts";
import { inUse, placeOf, realPath } from "../places.ts";
import { openStored } from "../../storage/opening/open_stored.ts";
import { StorageDamaged } from "../../storage/sqlite/errors/damage.ts";
import { wouldSalvage } from "../recoveries.ts";
import { storedNotes } from "../../storage/channels/database_rows.ts";
import { USER_NOTES } from "../../storage/notes/rows.ts";
import { repeatingAfterPause } from "../../storage/damage/files/second_read.ts";
import { UnreadableBlock } from "../../storage/damage/files/blocks.ts";

export interface StorageDryRun {
  /** The errors with which a start would fail, at most one for each provider. */
  readonly refusals: Error[];
  /** The providers on whose data a start would succeed. */
  readonly passed: ProviderConfiguration[];
  /** One sentence for each provider whose data could not be read. */
  readonly unread: string[];
  /** The names of those among them whose servers did not answer. */
  readonly unanswered: string[];
  /** The names of the damaged providers that a start would salvage. */
  readonly salvaged: string[];
}

interface DryRunOptions {
  /** The configuration in force, if this process is the running broker. */
  readonly running?: Configuration;
  /** True to leave a server unread rather than wait for it. */
  readonly quick?: boolean;
}

export async function dryRunStorage(
  configuration: Configuration,
  { running, quick }: DryRunOptions,
): Promise<StorageDryRun> {
  const result: StorageDryRun = {
    refusals: [],
    passed: [],
    unread: [],
    unanswered: [],
    salvaged: [],
  };
  try {
    demandFolders(configuration);
  } catch (error) {
    if (!isReadOnly((error as Error).cause)) return { ...result, refusals: [error as Error] };
  }
  for (const name of providersInUse(configuration)) {
    let provider = configuration.storage.providers.get(name)!;
    try {
      if (quick && provider.type === "postgresql") provider = await withinReach(provider);
      await repeatingAfterPause(() => dryRun(configuration, provider, running));
      result.passed.push(provider);
      if (running === undefined && provider.type === "memory" && provider.snapshotDir) {
        result.unread.push(`provider ${name}: what a running broker has in memory`);
      }
    } catch (error) {
      if (error instanceof Unanswered) result.unanswered.push(name);
      const isUnread = error instanceof Unreadable || isReadOnly(error) ||
        provider.type === "memory" && isReadOnly((error as Error).cause);
      if (isUnread) result.unread.push(`provider ${name}: ${errorText(error)}`);
      else if (isDamage(error, provider) && wouldSalvage(configuration, provider)) {
        result.salvaged.push(name);
      } else result.refusals.push(error as Error);
    }
  }
  return result;
}

function isDamage(error: unknown, provider: ProviderConfiguration): boolean {
  return error instanceof StorageDamaged || error instanceof UnreadableBlock ||
    provider.type === "sqlite" && isEmptied(behindLinks(provider.filePath));
}

async function dryRun(
  configuration: Configuration,
  provider: ProviderConfiguration,
  running: Configuration | undefined,
): Promise<void> {
  const { amqp, auth, ingest, limits } = configuration;
  const { name } = provider;
  const stores = storesOf(configuration, name);
  const place = placeOf(provider);
  // Another path to the same data counts too.
  const real = (path?: string) => realPath(path) ?? path;
  const ours = running && place &&
    inUse(running).find((each) => real(placeOf(each)) === real(place))?.name;
  if (provider.type === "memory") {
    if (place) {
      await dryRunSnapshots(name, place, stores, ours ? storesOf(running, ours) : undefined);
    }
    return;
  }
  if (provider.type === "sqlite") {
    const path = behindLinks(provider.filePath);
    demandLockFile(`${path}.lock`, name);
    refuseUnfinishedDatabase(path);
    grantAccess(path, provider, []);
    if (hasForeignLog(path)) {
      throw new Unreadable(`${path}-wal belongs to another database, and a start sets it aside`);
    }
  }
  await using data = await openStored(provider);
  const explained = <T>(work: () => Promise<T>) =>
    Promise.try(work).catch((error) => Promise.reject(data.explain(error)));
  const reserveBytes = reserveOf(limits);
  await explained(() =>
    data.dryRun({
      stores,
      amqp: amqp?.storage === name,
      ingest: ingest?.storage === name ? ingest.tables : [],
      reserveBytes,
      isOpen: Boolean(ours),
    })
  );
  const rows = (table: string, sql: string) =>
    explained(() => Array.fromAsync(data.rows(table, sql)));
  if (auth?.users?.storage === name) {
    for (const note of await explained(() => storedNotes(data, USER_NOTES))) parseUser(note, name);
  }
  if (amqp?.storage === name) {
    demandRecoverable(amqp.vhost, {
      exchanges: await rows(
        "amqp_exchange",
        "SELECT name, type FROM amqp_exchange WHERE name <> ''",
      ),
      queues: await rows("amqp_queue", "SELECT name FROM amqp_queue"),
      hosts: await rows(
        "saguin_amqp_definition",
        "SELECT DISTINCT vhost FROM saguin_amqp_definition",
      ),
    });
  }
}
