import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest_names.ts";
import { type Nanoseconds, toMilliseconds } from "../../../platform/clock.ts";
import { type ClockStep, epochOf } from "../../../platform/stepping_clock.ts";
import type { IngestTable } from "../../ingest.ts";
import { RESTAMP_ROWS } from "../../database/stamp_columns.ts";

/**
 * Corrects the `_received_at` times in ingest tables after the system clock has jumped. The times
 * alone do not show which rows were written before the jump, so this class remembers the row ids.
 */
export class IngestStamps {
  /**
   * The highest row id of each table when the broker started. A jump of the system clock does not
   * change the times of these older rows.
   */
  readonly #beforeRun: readonly number[];
  readonly #beforeEpoch = new Map<bigint, readonly number[]>();

  constructor(
    private readonly database: DatabaseSync,
    private readonly tables: readonly IngestTable[],
  ) {
    this.#beforeRun = this.#highestIds();
  }

  /**
   * Call this before writing a row with the timestamp `stamp`. If the system clock has jumped, the
   * call records each table's highest row id. Those ids later show which rows need their times
   * corrected.
   */
  note(stamp: Nanoseconds): void {
    this.#before(epochOf(stamp));
  }

  /**
   * Corrects the receive times of one batch of rows after a jump of the system clock. The batch
   * begins after the row id `lowest`.
   * @return the id to continue after, or undefined when the table is finished
   */
  restamp(table: number, { epoch, from, by }: ClockStep, lowest: number): number | undefined {
    const after = Math.max(lowest, this.#beforeRun[table]);
    const end = this.#before(epoch + 1n)[table];
    const last = Math.min(end, after + RESTAMP_ROWS);
    this.database.prepare(
      `UPDATE ${quoted(this.tables[table].name)} SET _received_at = _received_at + ? ` +
        "WHERE _id > ? AND _id <= ? AND +_received_at >= ?",
    ).run(toMilliseconds(by), after, last, toMilliseconds(from));
    return last < end ? last : undefined;
  }

  /**
   * Deletes one batch of rows that a wrong clock dated in the future, later than `after`. Only rows
   * from before the broker's start are deleted. Returns the number deleted.
   */
  trimFuture(table: number, after: number): number {
    const name = quoted(this.tables[table].name);
    const { changes } = this.database.prepare(
      `DELETE FROM ${name} WHERE _id IN (SELECT _id FROM ${name} ` +
        `WHERE _received_at > ? AND +_id <= ? LIMIT ${RESTAMP_ROWS})`,
    ).run(after, this.#beforeRun[table]);
    return Number(changes);
  }

  #before(epoch: bigint): readonly number[] {
    let ids = this.#beforeEpoch.get(epoch);
    if (ids === undefined) this.#beforeEpoch.set(epoch, ids = this.#highestIds());
    return ids;
  }

  #highestIds(): number[] {
    return this.tables.map(({ name }) =>
      Number(this.database.prepare(`SELECT max(_id) AS id FROM ${quoted(name)}`).get()!.id)
    );
  }
}
