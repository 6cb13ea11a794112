/**
 * Protects queries for the latest value against wrong device clocks.
 *
 * A device with a wrong clock may send a row dated far in the future. That row would always count
 * as the device's latest value. So this module checks whether the device afterwards sent a row with
 * a believable date. If so, the query ignores the future row.
 *
 * Rows can arrive out of date order. The row that arrived last is not always the row with the
 * highest believable date, so checking only that one is not enough.
 */
import type { Cell, IngestScan, ScannedRow } from "../../storage/contract/ingest.ts";

const MOST_SERIES = 1_000;

const MOST_ROWS = 100_000;

interface Series {
  readonly group: readonly Cell[];
  /** The row of this series whose timestamp is furthest in the future. */
  ahead: ScannedRow;
  /** The highest id among the scanned rows of this series that are not far in the future. */
  plausibleId?: number;
}

export class FutureRows {
  readonly #series = new Map<string, Series>();
  #highestId = 0;

  /** @param horizon timestamps from this time on count as too far in the future to be trusted */
  constructor(private readonly horizon: number) {}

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
   * Finds the time series in which a wrong device clock was corrected. Such a series first got a
   * row dated far in the future, and later got a row with a normal date. Yields each series with
   * the id of the later row.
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

  /**
   * Builds a table scan that looks for rows with a normal date which arrived after a row dated far
   * in the future.
   */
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
