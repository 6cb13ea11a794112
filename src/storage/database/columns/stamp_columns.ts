import type { ClockStep } from "../../../platform/time/stepping_clock.ts";

/**
 * The timestamp columns to correct after the system clock has jumped, by table.
 *
 * The message log and the ingest tables are corrected separately, after the tables listed here.
 * During the correction, a QoS 2 publish or a queue job can move from a listed table into the log.
 * Correcting the log last makes sure that such a message is not missed.
 */
export const STAMP_COLUMNS = {
  held_publishes: ["held_at", "timestamp"],
  sessions: ["away_since", "will_due"],
  positions: ["last_seen"],
  queue_items: ["timestamp", "first_delivered", "last_delivered"],
  latest_values: ["timestamp"],
  amqp_msg: ["enqueued_at"],
} as const;

export type StampedTable = keyof typeof STAMP_COLUMNS;

/** Publishes are written between the transactions that correct this many rows each. */
export const RESTAMP_ROWS = 1000;

export type Stamped =
  | { readonly op: "restampTable"; readonly table: StampedTable }
  | { readonly op: "restampRecords"; readonly store: number }
  | { readonly op: "restampIngested"; readonly table: number };

/**
 * `at` says where the batch starts. The write returns the start of the next batch, or undefined
 * after the last batch.
 */
export type Restamp = Stamped & { readonly step: ClockStep; readonly at: number };

/**
 * This is the SQL version of the function `adjustForClockStep`. The caller can append more `AND`
 * conditions.
 */
export function restampSql(
  table: string,
  column: string,
  mark: "?" | "$",
  first: number,
): string {
  const [shift, firstEpoch, epoch, from] = [0, 1, 2, 3].map((i) => `${mark}${first + i}`);
  return `UPDATE ${table} SET ${column} = ${column} - ${column} % 1000000 + ${shift} ` +
    `WHERE ${column} % 1000000 BETWEEN ${firstEpoch} AND ${epoch} AND ${column} >= ${from}`;
}

/** Returns the values of the parameters of `restampSql`, which are numbered from its `first`. */
export function restampValues({ firstEpoch, epoch, from, by }: ClockStep): bigint[] {
  return [by + epoch + 1n, firstEpoch, epoch, from];
}
