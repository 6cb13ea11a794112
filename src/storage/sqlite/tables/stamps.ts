import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import { type Nanoseconds, toMilliseconds } from "../../../platform/time/clock.ts";
import { type ClockStep, epochOf } from "../../../platform/time/stepping_clock.ts";
import type { IngestTable } from "../../contract/ingest.ts";
import { RESTAMP_ROWS } from "../../database/columns/stamp_columns.ts";
import { cached } from "../workers/connection/statements.ts";

/**
 * Corrects the `_received_at` times in ingest tables after the system clock has jumped. The times
 * alone do not show which rows were written before the jump, so this class remembers the row ids.
 */
export class IngestStamps {
  /**
   * The highest row id of each table when the broker started. Rows up to this id are from earlier
   * runs.
   */
  readonly #beforeRun: number[] = [];
  readonly #beforeEpoch = new Map<bigint, number[]>();
  readonly #names: string[] = [];

  constructor(private readonly database: DatabaseSync) {}

  add(tables: readonly IngestTable[]): void {
    const names = tables.map(({ name }) => name);
    const highest = this.#highestIds(names);
    this.#names.push(...names);
    for (const ids of [this.#beforeRun, ...this.#beforeEpoch.values()]) ids.push(...highest);
  }

  /** Call this with the timestamp of a row that is about to be written. */
  note(stamp: Nanoseconds): void {
    this.#before(epochOf(stamp));
  }

  /**
   * The batch begins after the row id `lowest`.
   * @return the id to continue after, or undefined when the table is finished
   */
  restamp(table: number, step: ClockStep, lowest: number): number | undefined {
    const { epoch, by, rowsFrom: from = step.from } = step;
    const after = Math.max(lowest, this.#beforeRun[table]);
    const end = this.#before(epoch + 1n)[table];
    const last = Math.min(end, after + RESTAMP_ROWS);
    cached(
      this.database,
      `UPDATE ${quoted(this.#names[table])} SET _received_at = _received_at + ? ` +
        "WHERE _id > ? AND _id <= ? AND +_received_at >= ?",
    ).run(toMilliseconds(by), after, last, toMilliseconds(from));
    return last < end ? last : undefined;
  }

  /**
   * Deletes one batch of rows whose receive time is later than `after`, and returns the number
   * deleted. A wrong clock dated such rows in the future, so they would not expire on time. Rows
   * written since the broker started are kept.
   */
  trimFuture(table: number, after: number): number {
    const name = quoted(this.#names[table]);
    const { changes } = cached(
      this.database,
      `DELETE FROM ${name} WHERE _id IN (SELECT _id FROM ${name} ` +
        `WHERE _received_at > ? AND +_id <= ? LIMIT ${RESTAMP_ROWS})`,
    ).run(after, this.#beforeRun[table]);
    return Number(changes);
  }

  #before(epoch: bigint): readonly number[] {
    return this.#beforeEpoch.getOrInsertComputed(epoch, () => this.#highestIds(this.#names));
  }

  #highestIds(names: readonly string[]): number[] {
    return names.map((name) =>
      Number(cached(this.database, `SELECT max(_id) AS id FROM ${quoted(name)}`).get()!.id)
    );
  }
}
