/** Finds a suggested table of single values that has lost its routes, and is still in the database. */
import type { ProviderConfiguration } from "../../config/configuration.ts";
import { quoted } from "../../config/ingest/names.ts";
import type { ValueKey } from "../../config/ingest/single_values.ts";
import type { IngestTable, Rollup } from "../../config/ingest/table.ts";
import { HttpError } from "../../listeners/http/message.ts";
import { errorText } from "../../platform/log/log.ts";
import { openStored } from "../../storage/opening/open_stored.ts";
import type { StoredData } from "../../storage/contract/stored_data.ts";
import { BUCKET } from "../../storage/tables/figures.ts";
import { definitionOf, readDefinition } from "../../storage/tables/rollup_definition.ts";

export interface FormerTable {
  readonly name: string;
  /** The ages of the oldest row and of the rollup's oldest bucket. */
  readonly rowsMs: number;
  readonly rollupMs: number;
}

/** Returns true if the suggested route would change neither the stored table nor its rollup. */
async function isAsSuggested(data: StoredData, name: string, key: ValueKey): Promise<boolean> {
  const source = { path: [key], decimalComma: false };
  const table: IngestTable = {
    name,
    columns: new Map([["number", "REAL"], ["text", "TEXT"]]),
    sources: new Map([["number", source], ["text", source]]),
    index: [],
  };
  const rollup: Rollup = {
    name: `${name}_hourly`,
    every: "1h",
    timeZone: "UTC",
    time: "_received_at",
    by: ["_topic"],
    values: ["number"],
    retentionPeriodMs: undefined,
  };
  const own = (await data.select("SELECT name, definition FROM saguin_rollups"))
    .filter(([, definition]) => readDefinition(`${definition}`)?.of === name);
  return own.length === 1 && own[0][0] === rollup.name &&
    own[0][1] === definitionOf(name, rollup) && (await data.outdatedColumns(table)).length === 0;
}

/** Returns undefined for a provider without tables. */
export async function readStored<T>(
  provider: ProviderConfiguration | undefined,
  read: (data: StoredData) => Promise<T>,
): Promise<T | undefined> {
  if (provider === undefined || provider.type === "memory") return undefined;
  try {
    await using data = await openStored(provider);
    return await read(data);
  } catch (error) {
    throw new HttpError(503, `the stored tables cannot be read: ${errorText(error)}`);
  }
}

/**
 * @param unrouted the names in the database that no route has
 * @param nowMs the Unix time
 */
export async function formerTable(
  provider: ProviderConfiguration | undefined,
  unrouted: ReadonlySet<string>,
  wanted: { readonly key: ValueKey; isFormer(table: string, topic: string): boolean },
  nowMs: number,
): Promise<FormerTable | undefined> {
  const names = [...unrouted].filter((name) => unrouted.has(`${name}_hourly`)).sort();
  if (names.length === 0) return undefined;
  return await readStored(provider, async (data) => {
    if ((await data.columns("saguin_rollups")).length === 0) return undefined;
    const oldest = async (table: string, time: string) =>
      (await data.select(`SELECT _topic, ${time} FROM ${quoted(table)} ORDER BY 2 LIMIT 1`)).at(0);
    const ageOf = (row?: unknown[]) => nowMs - Number(row?.[1] ?? nowMs);
    for (const name of names) {
      if (!await isAsSuggested(data, name, wanted.key)) continue;
      const row = await oldest(name, "_received_at");
      const bucket = await oldest(`${name}_hourly`, BUCKET);
      const topic = (row ?? bucket)?.[0]?.toString();
      if (topic === undefined || !wanted.isFormer(name, topic)) continue;
      return { name, rowsMs: ageOf(row), rollupMs: ageOf(bucket) };
    }
  });
}
