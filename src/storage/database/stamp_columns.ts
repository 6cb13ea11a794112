import type { ClockStep } from "../../platform/stepping_clock.ts";

/**
 * The columns that hold wall-clock timestamps, except those of log records and ingest tables. The
 * order matters: held publishes and jobs can become records during a correction, so they are
 * corrected first and records last.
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

/**
 * The number of rows whose timestamps one transaction corrects. Publishes are written between these
 * transactions.
 */
export const RESTAMP_ROWS = 1000;

export type Stamped =
  | { readonly op: "restampTable"; readonly table: StampedTable }
  | { readonly op: "restampRecords"; readonly store: number }
  | { readonly op: "restampIngested"; readonly table: number };

/**
 * A write that corrects the timestamps of one batch of rows. It returns the `at` of the next batch,
 * or undefined after the last one.
 */
export type Restamp = Stamped & { readonly step: ClockStep; readonly at: number };

/**
 * Returns an UPDATE statement that does what `adjustForClockStep` does, for one clock step. The
 * caller can append more `AND` conditions.
 */
export function restampSql(
  table: string,
  column: string,
  { firstEpoch, epoch, from, by }: ClockStep,
): string {
  return `UPDATE ${table} SET ${column} = ${column} - ${column} % 1000000 + ${by + epoch + 1n} ` +
    `WHERE ${column} % 1000000 BETWEEN ${firstEpoch} AND ${epoch} AND ${column} >= ${from}`;
}
