/**
 * Marks the database file, and only that, as needing its write-ahead log. The mark is committed just
 * before each checkpoint, which copies it into the file, and is taken back by a commit that stays in the
 * log. So a backup, a replica and a merged log all lack it, and a file that has lost its log shows it.
 *
 * `Wiper` relies on these commits changing no page but the first.
 *
 * The mark only serves a later warning. If it cannot be written, checkpoints go on without it.
 */
import type { DatabaseSync } from "node:sqlite";
import { logMarkOf } from "../../../damage/files/log_file.ts";
import { reportDamage } from "../../errors/damage.ts";
import { sqliteCode } from "../../errors/result_codes.ts";
import { pragma, pragmaNumber } from "../connection/connection.ts";

export type CheckpointMode = "PASSIVE" | "RESTART" | "TRUNCATE";

export class LogMark {
  #isSet = false;
  /** Becomes nonzero when the background checkpoint begins, for which the mark is set. */
  #begun: Int32Array | undefined;

  constructor(private readonly database: DatabaseSync) {}

  /**
   * @param isInFile true if the file has the mark, as after a kill. That spares the start a checkpoint
   *   of the whole log.
   */
  start(isInFile: boolean): void {
    this.#attempt(() => {
      this.#isSet = pragmaNumber(this.database, "application_id") !== 0;
      if (isInFile) this.clear();
      else this.checkpoint("PASSIVE");
    });
  }

  /** Runs a checkpoint on this connection, and returns its row. */
  checkpoint(mode: CheckpointMode): Record<string, unknown> {
    const run = (mode: CheckpointMode) => pragma(this.database, `wal_checkpoint(${mode})`);
    try {
      // A power cut must not find the mark beside an empty log.
      if (mode === "TRUNCATE") this.clear();
      else if (this.#write(true)) return run(mode);
      const row = run(mode);
      // A log that had no room for the mark has some now.
      if (row.busy === 0 && this.#write(true)) this.#attempt(() => run("PASSIVE"));
      return row;
    } finally {
      this.clear();
    }
  }

  /** Sets the mark for a checkpoint of another thread, which sets `begun` when it starts. */
  setUntil(begun: SharedArrayBuffer): void {
    this.#write(true);
    this.#begun = new Int32Array(begun);
  }

  /**
   * Call it after each commit. A checkpoint ignores what is committed after its start, so under load the
   * mark is taken back long before its end, when a copy could still get it.
   */
  committed(): void {
    if (!this.#isSet) return;
    if (this.#begun === undefined || Atomics.load(this.#begun, 0) !== 0) this.clear();
  }

  /** If it fails, the next commit tries again. */
  clear(): void {
    this.#begun = undefined;
    if (this.#isSet) this.#write(false);
  }

  #write(isSet: boolean): boolean {
    return this.#attempt(() => {
      const mark = isSet ? logMarkOf(pragmaNumber(this.database, "schema_version")) : 0;
      pragma(this.database, `application_id=${mark}`);
      this.#isSet = isSet;
    });
  }

  /** A lock, a full disk or a failing one is reported by the next write that matters. */
  #attempt(work: () => void): boolean {
    try {
      work();
      return true;
    } catch (error) {
      if (sqliteCode(error) === undefined) throw error;
      reportDamage(error);
      return false;
    }
  }
}
