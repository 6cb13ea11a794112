/**
 * Finds out whether a series received a row with a plausible time after its row from the far
 * future. The newest plausible row cannot tell that, because rows may arrive out of time order.
 */
import type { Cell, IngestScan, ScannedRow } from "../storage/ingest.ts";

/** The maximum number of series that one scan examines. */
const MOST_SERIES = 1_000;

/** The maximum number of rows that the search for later arrivals reads. */
const MOST_ROWS = 100_000;

interface Series {
  readonly group: readonly Cell[];
  /** The newest row from the far future. */
  ahead: ScannedRow;
  /** The highest id among the rows with a plausible time that were read. */
  plausibleId?: number;
}

/** Follows the series that have a row from the far future, for one scan of a `last` query. */
export class FutureRows {
  readonly #series = new Map<string, Series>();
  #highestId = 0;

  /** @param horizon the time at which the far future begins */
  constructor(private readonly horizon: number) {}

  /** Notes a row that the query has read. */
  add(group: readonly Cell[], row: ScannedRow): void {
    this.#highestId = Math.max(this.#highestId, row[0]);
    const isAhead = row[1] >= this.horizon;
    if (!isAhead && this.#series.size === 0) return;
    const key = JSON.stringify(group);
    const series = this.#series.get(key);
    if (series === undefined) {
      if (isAhead && this.#series.size < MOST_SERIES) this.#series.set(key, { group, ahead: row });
    } else if (!isAhead) series.plausibleId = Math.max(series.plausibleId ?? 0, row[0]);
    else if ((row[1] - series.ahead[1] || row[0] - series.ahead[0]) > 0) series.ahead = row;
  }

  /**
   * Yields a series and the id of a row that has a plausible time and that arrived after the
   * series' row from the far future. It scans only if `add` got no such row for some series.
   * @param by the columns that identify a series
   */
  async *laterArrivals(
    scan: IngestScan,
    by: readonly string[],
    read: (scan: IngestScan) => AsyncIterable<readonly ScannedRow[]>,
  ): AsyncIterable<[group: readonly Cell[], id: number]> {
    const open = new Map<string, Series>();
    for (const [key, series] of this.#series) {
      const { group, ahead, plausibleId } = series;
      if (plausibleId === undefined) continue;
      if (plausibleId > ahead[0]) yield [group, plausibleId];
      else open.set(key, series);
    }
    if (open.size === 0) return;
    let count = 0;
    for await (const rows of read(this.#scanAfter(scan, by, [...open.values()]))) {
      for (const [id, , ...group] of rows) {
        const key = JSON.stringify(group);
        if (id <= (open.get(key)?.ahead[0] ?? Infinity)) continue;
        open.delete(key);
        yield [group, id];
      }
      if (open.size === 0 || (count += rows.length) > MOST_ROWS) return;
    }
  }

  /** Returns a scan of the plausible rows that arrived after the first future row of `open`. */
  #scanAfter(scan: IngestScan, by: readonly string[], open: readonly Series[]): IngestScan {
    const first = Math.min(...open.map(({ ahead }) => ahead[0]));
    const among = new Map(scan.among);
    by.forEach((column, i) => among.set(column, [...new Set(open.map(({ group }) => group[i]))]));
    const chosen = { ...scan, among, columns: by, newestBy: undefined };
    const { time, from, conditions } = scan;
    // If many rows have arrived since, an index finds the rows of these series faster.
    if (this.#highestId - first > MOST_ROWS) {
      const later = { column: "_id", is: ">", value: first } as const;
      return { ...chosen, to: this.horizon, conditions: [...conditions, later] };
    }
    const inRange = [...conditions, { column: time, is: "<", value: this.horizon } as const];
    if (from !== undefined) inRange.push({ column: time, is: ">=", value: from });
    return { ...chosen, time: "_id", from: first + 1, to: undefined, conditions: inRange };
  }
}
