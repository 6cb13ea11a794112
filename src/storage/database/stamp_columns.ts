import type { ClockStep } from "../../platform/stepping_clock.ts";

/**
 * Every column that holds a reading of the wall clock, apart from those of records and ingest tables. Rows
 * move on from the holds and the jobs while this is walked, so those come first and the records last.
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

/** Rows of one transaction: publishes have their turn in between. */
export const RESTAMP_ROWS = 1000;

export type Stamped =
  | { readonly op: "restampTable"; readonly table: StampedTable }
  | { readonly op: "restampRecords"; readonly store: number }
  | { readonly op: "restampIngested"; readonly table: number };

/** Answered with the `at` of the next piece, or with undefined after the last one. */
export type Restamp = Stamped & { readonly step: ClockStep; readonly at: number };

/** `SteppingClock.putRight` for one step, as a statement that further conditions can be added to. */
export function restampSql(
  table: string,
  column: string,
  { firstEpoch, epoch, from, by }: ClockStep,
): string {
  return `UPDATE ${table} SET ${column} = ${column} - ${column} % 1000000 + ${by + epoch + 1n} ` +
    `WHERE ${column} % 1000000 BETWEEN ${firstEpoch} AND ${epoch} AND ${column} >= ${from}`;
}
