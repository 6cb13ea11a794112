/**
 * Places the rows of a device whose clock is not set. Its times lie before 1975. If they leave their
 * TIMESTAMP column NULL, queries and rollups use the time of receipt.
 */
import { type Column, columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import {
  type IngestScan,
  type IngestStore,
  PLACED_AT,
  type ScannedRow,
} from "../../storage/contract/ingest.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";

export function timestampColumn(table: IngestTable, name: string): Column | undefined {
  return columnsOf(table).find((column) => column.name === name && column.type === "TIMESTAMP");
}

/** Changes a scan by `_id` so that its first column is the place of each row on the axis `time`. */
export function withPlace(table: IngestTable, time: string, scan: IngestScan): IngestScan {
  const placed = timestampColumn(table, time);
  return { ...scan, placed, columns: [placed === undefined ? time : PLACED_AT, ...scan.columns] };
}

/** Changes a scan by a time column so that it finds the rows with an early time, if there can be any. */
export function earlyScan(table: IngestTable, scan: IngestScan): IngestScan | undefined {
  const placed = timestampColumn(table, scan.time);
  if (placed === undefined || scan.among.get(scan.time)?.includes(null) === false) return undefined;
  const among = new Map(scan.among).set(scan.time, [null]);
  return { ...scan, time: "_received_at", among, placed, early: true };
}

/** Yields the rows of `scan`, and then the rows with an early time that were received in its range. */
export async function* scanPlaced(
  store: Pick<IngestStore, "scan">,
  table: IngestTable,
  scan: IngestScan,
): AsyncIterable<readonly ScannedRow[]> {
  yield* store.scan(scan);
  const early = earlyScan(table, scan);
  if (early !== undefined) yield* store.scan(early);
}

/** Remembers which columns of a table have no early time, so that their queries need one scan only. */
export class EarlyTimes {
  /** A column has an entry once it is known to have an early time, or its search has begun. */
  readonly #states = new Map<string, "searched" | "none" | "some">();

  /** Notes that a new row has an early time in `column`, or may have one. */
  arrived(column: string): void {
    this.#states.set(column, "some");
  }

  /** Returns false if no row has an early time. The first call starts a search in the background. */
  mayHave(store: IngestStore, table: IngestTable, column: string): boolean {
    if (!this.#states.has(column) && !store.unfilled) {
      this.#states.set(column, "searched");
      // If the search fails, every query looks for itself, and reports its own failure.
      this.#search(store, table, column).catch(() => this.arrived(column));
    }
    return this.#states.get(column) !== "none";
  }

  async #search(store: IngestStore, table: IngestTable, time: string): Promise<void> {
    const early = earlyScan(table, { ...EVERY_ROW, table: table.name, time, columns: [] });
    for await (const rows of early ? store.scan(early) : []) {
      if (rows.length > 0) return this.arrived(time);
    }
    if (this.#states.get(time) === "searched") this.#states.set(time, "none");
  }
}
