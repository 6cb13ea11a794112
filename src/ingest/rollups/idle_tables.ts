import type { IngestStore } from "../../storage/contract/ingest.ts";

/**
 * The tables whose rollups are up to date. One read of the database watches them all, because other
 * programs may insert rows too.
 */
export class IdleTables {
  readonly #idle = new Set<number>();
  /** Each table's last id from before the last update of its rollups began. */
  readonly #lastIds = new Map<number, number | undefined>();

  constructor(private readonly store: Pick<IngestStore, "tables" | "lastIds">) {}

  add(table: number): void {
    this.#idle.add(table);
  }

  /** Makes the table need an update, whether or not it gets new rows. */
  touch(table: number): void {
    this.#lastIds.delete(table);
  }

  /** Removes and returns the tables that have new rows, or for which `isDue` returns true. */
  async takeChanged(isDue: (table: number) => boolean): Promise<number[]> {
    const tables = [...this.#idle];
    if (tables.length === 0) return tables;
    // If the read fails, all tables are updated, and those that fail too are logged.
    const names = tables.map((table) => this.store.tables[table].name);
    const ids = await this.store.lastIds(names, true).catch((): undefined[] => []);
    return tables.filter((table, i) => {
      if (ids[i] !== undefined && ids[i] === this.#lastIds.get(table) && !isDue(table)) {
        return false;
      }
      this.#lastIds.set(table, ids[i]);
      return this.#idle.delete(table);
    });
  }
}
