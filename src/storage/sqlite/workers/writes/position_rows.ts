import type { DatabaseSync } from "node:sqlite";
import type { Position } from "../../../contract.ts";
import { POSITIONS_WITH_PROGRESS } from "../../../database/columns/progress_column.ts";
import { rangesText } from "../../../sessions/acknowledged_ranges.ts";
import { progressText } from "../../../sessions/progress_text.ts";
import { positionChecksum } from "../../checksums/positions.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";
import { cached } from "../connection/statements.ts";
import { addProgressColumn, hasProgressColumn } from "../schema/progress_column.ts";

const ROW = "WHERE channel = ? AND reader = ?";

const SQL = {
  update: "UPDATE positions SET offset = ?1, offset_copy = ?1, expiry = ?2, last_seen = ?3, " +
    "beyond = ?4, checksum = ?5 WHERE channel = ?6 AND reader = ?7",
  insert: "INSERT INTO positions (offset, offset_copy, expiry, last_seen, beyond, " +
    "checksum, channel, reader) VALUES (?1, ?1, ?2, ?3, ?4, ?5, ?6, ?7)",
  delete: `DELETE FROM positions ${ROW}`,
  hasProgress: `SELECT 1 FROM ${POSITIONS_WITH_PROGRESS} ${ROW} AND filter_progress IS NOT NULL`,
};

/** Writes the table `positions`. The caller manages the transaction. */
export class PositionRows {
  readonly #sql: Statements<typeof SQL>;
  /** It stays true if the transaction that added the column is rolled back. */
  #mayHaveProgress: boolean;

  constructor(private readonly database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL);
    this.#mayHaveProgress = hasProgressColumn(database);
  }

  savePosition(channel: string, position: Position): void {
    const { reader, offset, expiry, lastSeen, acknowledgedRanges } = position;
    const ranges = rangesText(acknowledgedRanges);
    const checksum = positionChecksum(offset, lastSeen, ranges);
    const values = [offset, expiry, lastSeen, ranges, checksum, channel, reader];
    if (Number(this.#sql.update.run(...values).changes) === 0) this.#sql.insert.run(...values);
    this.#saveProgress(channel, reader, progressText(position));
  }

  #saveProgress(channel: string, reader: string, text: string | null): void {
    if (!this.#mayHaveProgress || this.#sql.hasProgress.get(channel, reader) === undefined) {
      if (text === null) return;
      this.#mayHaveProgress = true;
      addProgressColumn(this.database);
    }
    cached(this.database, `UPDATE positions SET filter_progress = ? ${ROW}`)
      .run(text, channel, reader);
  }

  dropPosition(channel: string, reader: string): boolean {
    return Number(this.#sql.delete.run(channel, reader).changes) === 1;
  }
}
