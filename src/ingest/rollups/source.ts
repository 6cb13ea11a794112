import type { IngestTable, Rollup } from "../../config/ingest/table.ts";
import { type Buckets, EARLIEST, LATEST } from "../../platform/time/buckets.ts";
import type { Cell, IngestScan, IngestStore, ScannedRow } from "../../storage/contract/ingest.ts";
import { withPlace } from "../queries/early_times.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import type { Tally } from "../queries/tally.ts";

/** Reads the rows of a table in the form that one of its rollups aggregates. */
export class RollupSource {
  constructor(
    readonly rollup: Pick<Rollup, "name" | "time" | "by" | "values">,
    readonly buckets: Buckets,
    readonly table: IngestTable,
    readonly store: IngestStore,
    readonly temporaryFolder?: string,
  ) {}

  /** Returns a source that reads other columns of the same rows. */
  of(columns: Partial<Pick<Rollup, "by" | "values">>): RollupSource {
    const { rollup, buckets, table, store, temporaryFolder } = this;
    return new RollupSource({ ...rollup, ...columns }, buckets, table, store, temporaryFolder);
  }

  scanOf(from: number | undefined, to: number | undefined): IngestScan {
    const { time, by, values } = this.rollup;
    return { ...EVERY_ROW, table: this.table.name, time, from, to, columns: [...by, ...values] };
  }

  /** Scans the rows after the id `after`, up to the id `last`. The first cell of a row is its time. */
  byId(
    after: number,
    last: number | undefined,
    background = false,
  ): AsyncIterable<readonly ScannedRow[]> {
    const scan = { ...this.scanOf(after + 1, last && last + 1), time: "_id", background };
    return this.store.scan(withPlace(this.table, this.rollup.time, scan));
  }

  add(tally: Tally, id: number, at: number, cells: Cell[]): void {
    const values = cells.splice(this.rollup.by.length);
    tally.addRow(cells, this.buckets.start(at), id, at, values);
  }
}

/** Returns true if a rollup that begins at `since` counts a row with the time `at`. */
export function isCounted(at: Cell, since = EARLIEST): at is number {
  return typeof at === "number" && at >= since && at < LATEST;
}
