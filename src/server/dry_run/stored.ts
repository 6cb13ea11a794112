/** Compares the stored tables with a configuration, for the check, a start and a reload. */
import type { Configuration, ProviderConfiguration } from "../../config/configuration.ts";
import { type Loss, lossesOf, type LossScope, withWait } from "./losses.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { openStored } from "../../storage/opening/open_stored.ts";
import { openInPlace } from "../../storage/sqlite/workers/connection/connection.ts";

/** @throws Error if the tables cannot be read */
export async function lossesIn(
  provider: ProviderConfiguration,
  { ingest, editsMark }: Configuration,
  scope?: LossScope,
): Promise<Loss[]> {
  if (provider.type === "memory") return [];
  await using data = await openStored(provider);
  const tables = ingest?.storage === provider.name ? ingest.tables : [];
  return await lossesOf(data, tables, () => data.ranUntil, { ...scope, editsMark });
}

/** @param file undefined for a change on the page, whose deletions do not wait */
export function logLosses(losses: readonly Loss[], log: Log, file?: Configuration): void {
  for (const { table, says, deletes } of losses) {
    const how = file && deletes ? withWait(says, file) : says;
    log.warn("the configuration takes rows or figures out of queries", { table, how });
  }
}

/**
 * A start calls this before it changes the tables. On PostgreSQL it would add half to the round trips
 * of every start, so there only the check and a reload compare.
 */
export async function warnOfLosses(configuration: Configuration, log: Log): Promise<void> {
  const { ingest, storage, editsMark } = configuration;
  const provider = storage.providers.get(ingest!.storage)!;
  if (provider.type !== "sqlite") return;
  try {
    await using data = await openStored(provider, { openFile: openInPlace });
    logLosses(await lossesOf(data, ingest!.tables, () => 0, { editsMark }), log, configuration);
  } catch (error) {
    // If the error matters, the start meets it again and reports it.
    log.debug("the stored tables were not compared with the file", { error: errorText(error) });
  }
}
