/** Reads what a database knows of its ingest tables, whether they have a route or not. */
import { quoted } from "../../config/ingest/names.ts";
import type { StoredData } from "../contract/stored_data.ts";
import { BUCKET } from "./figures.ts";
import { readDefinition, type RollupDefinition } from "./rollup_definition.ts";

export interface StoredTable {
  readonly name: string;
  readonly rollups: ReadonlyMap<string, RollupDefinition>;
}

/** @param except the names of tables that are left out */
export async function storedTables(
  data: StoredData,
  except: readonly string[] = [],
): Promise<StoredTable[]> {
  const names = await data.ingestTables(except);
  if (names.length === 0) return [];
  const hasRollups = (await data.columns("saguin_rollups")).length > 0;
  const rollups = hasRollups
    ? await data.select("SELECT name, definition FROM saguin_rollups")
    : [];
  const defined = rollups.map(([name, text]) => [`${name}`, readDefinition(`${text}`)] as const);
  return Promise.all(names.map(async (name) => {
    const own = new Map<string, RollupDefinition>();
    for (const [rollup, definition] of defined) {
      if (definition === undefined || !data.isSameName(definition.of, name)) continue;
      // A user may have dropped it, and used the name again.
      if ((await data.columns(rollup)).includes(BUCKET)) own.set(rollup, definition);
    }
    return { name, rollups: own };
  }));
}

/** Returns the lowest value of a time column among the rows with these cells, if there is one. */
export async function oldestIn(
  data: StoredData,
  table: string,
  time: string,
  cells: Readonly<Record<string, string>> = {},
  condition = "true",
): Promise<number | undefined> {
  const tests = Object.keys(cells).map((column, i) => `${quoted(column)} = $${i + 1}`);
  const [[oldest]] = await data.select(
    `SELECT min(${time}) FROM ${quoted(table)} WHERE ${[...tests, condition].join(" AND ")}`,
    ...Object.values(cells),
  );
  return oldest === null ? undefined : Number(oldest);
}
