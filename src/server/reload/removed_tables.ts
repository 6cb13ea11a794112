/** Lists the stored tables that have no route, and deletes one of them for good. */
import { ChangeRefused } from "../../config/edits/change.ts";
import { quoted } from "../../config/ingest/names.ts";
import { loadConfiguration } from "../../config/load.ts";
import { routesIn, type Settings } from "../../config/settings.ts";
import { BUCKET_BYTES, ROW_BYTES, SLACK, VALUE_BYTES } from "../../operations/topics/suggestion.ts";
import { withFiles } from "../../platform/file_timeouts.ts";
import type { Provider } from "../../storage/contract.ts";
import { flushProviders } from "../../storage/contract/flushes.ts";
import type { StoredData } from "../../storage/contract/stored_data.ts";
import { forgetTableNotes } from "../../storage/notes/of_table.ts";
import { openStored } from "../../storage/opening/open_stored.ts";
import { EMPTY_FILE_BYTES } from "../../storage/sqlite/file/page_size.ts";
import { type StoredTable, storedTables } from "../../storage/tables/stored_tables.ts";
import type { EditsCopy } from "./edits_copy.ts";
import type { RunningSettings } from "./reload.ts";
import { isEdited } from "./save.ts";

/** Beyond this many rows, their number is estimated from their ids. */
const MOST_COUNTED = 10_000;
const SAMPLED = 50;

function tablesIn(settings: Settings): string[] {
  return routesIn(settings).map((route) => route.text("table")!);
}

async function rowsIn(data: StoredData, table: string): Promise<number> {
  const from = `FROM ${quoted(table)}`;
  const [[counted, span]] = await data.select(
    `SELECT (SELECT count(*) FROM (SELECT 1 ${from} LIMIT ${MOST_COUNTED}) AS counted), ` +
      `(SELECT max(_id) ${from}) - (SELECT min(_id) ${from}) + 1`,
  );
  return Number(Number(counted) < MOST_COUNTED ? counted : span);
}

/** It is an estimate, because SQLite would have to read every page of the table. */
async function sizeOf(data: StoredData, { name, rollups }: StoredTable) {
  const rows = await rowsIn(data, name);
  const sample = await data.select(
    `SELECT _topic, length(CAST(doc AS text)) FROM ${
      quoted(name)
    } ORDER BY _id DESC LIMIT ${SAMPLED}`,
  );
  let bytes = 0;
  for (const [topic, length] of sample) {
    bytes += rows / sample.length * (ROW_BYTES + 2 * `${topic}`.length + Number(length));
  }
  for (const [rollup, { values }] of rollups) {
    bytes += await rowsIn(data, rollup) * (BUCKET_BYTES + values.length * VALUE_BYTES);
  }
  return { rows, bytes: Math.round(SLACK * bytes) };
}

export class RemovedTables {
  constructor(
    private readonly provider: Provider,
    private readonly running: RunningSettings,
    private readonly copy: EditsCopy,
  ) {}

  /** `kept_because` is null for a table that can be deleted. */
  async list() {
    const { configuration, settings } = this.running.inForce;
    const database = configuration.storage.providers.get(this.provider.name)!;
    if (database.type === "memory") return [];
    await using data = await openStored(database);
    const removed = await storedTables(data, [settings, this.running.written].flatMap(tablesIn));
    const onDisk = removed.length === 0 ? [] : await this.#tablesOnDisk();
    const listed = [];
    for (const table of removed) {
      if (!await data.isMadeByBroker(table.name)) continue;
      listed.push({
        table: table.name,
        rollups: [...table.rollups.keys()],
        ...await sizeOf(data, table),
        kept_because: await this.#obstacle(data, table, onDisk) ?? null,
      });
    }
    return listed;
  }

  /** Returns the tables of files that were edited since the last load, or undefined if unknown. */
  async #tablesOnDisk(): Promise<string[] | undefined> {
    const { written, inForce: { configuration: { file } } } = this.running;
    if (!await isEdited(written).catch(() => true)) return [];
    const options = { overrides: written.overrides, emptyDatabaseBytes: EMPTY_FILE_BYTES };
    const loading = await withFiles((readFile) =>
      loadConfiguration(file, { ...options, readFile })
    );
    return "settings" in loading ? tablesIn(loading.settings) : undefined;
  }

  async #obstacle(data: StoredData, { name, rollups }: StoredTable, onDisk: string[] | undefined) {
    const isIt = (other: string) => data.isSameName(name, other);
    if (!this.copy.isRead) {
      return "the copy of the page's file cannot be read, and may have a route to it";
    }
    if (this.copy.waiting?.tables.some(isIt)) {
      return "the page's file is missing, and its copy has a route to this table";
    }
    if (onDisk === undefined) return "the configuration has been edited, and is invalid";
    if (onDisk.some(isIt)) return "the configuration has been edited, and has a route to it";
    if (this.provider.hasOpenTable!(name)) return "it stays open until the broker restarts";
    const users = await data.dependents(name, [...rollups.keys()]);
    if (users.length > 0) return `the database has ${users.join(" and ")} on it`;
  }

  /**
   * An interrupted deletion leaves the table listed, with fewer rows.
   * @throws ChangeRefused, or an Error of the database
   */
  async delete(
    name: string,
    isConfirmed: boolean,
    isStopping: () => boolean,
    forget?: (name: string) => Promise<void> | undefined,
  ): Promise<void> {
    const found = (await this.list()).find(({ table }) => table === name);
    if (found === undefined) {
      throw new ChangeRefused(
        "not_found",
        `${name} is no removed table; remove its routes, and restart the broker`,
      );
    }
    if (found.kept_because !== null) {
      throw new ChangeRefused("conflict", `table ${name} stays, because ${found.kept_because}`);
    }
    if (!isConfirmed) {
      throw new ChangeRefused("deletes_rows", `table ${name} and its rollups are deleted for good`);
    }
    while (!await this.provider.dropTable!(name, found.rollups)) {
      if (isStopping()) throw new Error("the broker is stopping");
    }
    await forgetTableNotes(this.provider, name, found.rollups);
    await forget?.(name);
    await flushProviders([this.provider]);
    await this.provider.wipeDeleted?.();
  }
}
