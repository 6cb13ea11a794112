import { errorText, type Log } from "../../../platform/log.ts";
import type { Sizes, WorkerReply } from "../../database/messages.ts";
import type { CheckpointerRequest, Copied } from "../file_messages.ts";
import type { WorkerLink } from "./worker_link.ts";

const MIB = 1024 * 1024;

/** A background checkpoint starts when the write-ahead log has grown by this many bytes. */
const COPY_AFTER_BYTES = 16 * MIB;
/** When the write-ahead log reaches this size, the writer pauses other work to restart it. */
const RESET_AFTER_BYTES = 64 * MIB;
/**
 * Writes pause if the log grows this far past the restart size during a checkpoint, because the
 * disk cannot keep up with them.
 */
const HOLD_AFTER_BYTES = 48 * MIB;
/**
 * If another program's reader prevented a restart of the log, the next attempt waits for this much
 * more growth.
 */
const RETRY_AFTER_BYTES = 16 * MIB;
/**
 * The most bytes of the log that the writer copies itself at a restart. If more is left, another
 * background checkpoint runs first.
 */
const LEFT_FOR_WRITER_BYTES = 4 * MIB;
const MOST_PASSES = 3;

export interface CheckpointSchedulerOptions {
  readonly provider: string;
  readonly pageSize: number;
  /** Returns the checkpoint worker, and starts it on first use. */
  checkpointer(): Promise<WorkerLink<CheckpointerRequest>>;
  readonly log: Log;
  /** Pauses new writes when called with true, and resumes them when called with false. */
  holdWrites(held: boolean): void;
  /** Asks the writer to restart the write-ahead log. Reads are paused meanwhile. */
  resetLog(answered: (answer: WorkerReply | undefined) => void): void;
}

/**
 * Decides when to checkpoint the write-ahead log and when to restart it. Under light load the
 * background checkpoint catches up, and SQLite restarts the log by itself. Under heavy load it
 * never quite catches up, so above a size limit the writer copies the remainder and restarts the
 * log. On a disk that is low on space the writer checkpoints earlier by itself
 * (`workers/disk_space.ts`).
 */
export class CheckpointScheduler {
  #copiedAtFrames = 0;
  /**
   * The number of frames in the log, as the writer last reported it. The checkpointer's count
   * covers only the frames that existed when its checkpoint began.
   */
  #frames = 0;
  #resetAfterFrames: number;
  #failing = false;
  #busy = false;
  #holding = false;
  #closed = false;

  constructor(private readonly options: CheckpointSchedulerOptions) {
    this.#resetAfterFrames = RESET_AFTER_BYTES / options.pageSize;
  }

  measured({ logFrames }: Sizes): void {
    this.#frames = logFrames;
    if (logFrames < this.#copiedAtFrames) this.#started();
    const beyond = (logFrames - this.#resetAfterFrames) * this.options.pageSize;
    if (this.#busy && beyond >= HOLD_AFTER_BYTES) this.options.holdWrites(this.#holding = true);
    if (this.#busy || this.#closed) return;
    if (logFrames >= this.#resetAfterFrames) this.#copy(1, true);
    else if (logFrames - this.#copiedAtFrames >= COPY_AFTER_BYTES / this.options.pageSize) {
      this.#copy(1, false);
    }
  }

  close(): void {
    this.#closed = true;
  }

  /** Resets the thresholds after the write-ahead log has restarted. */
  #started(): void {
    this.#copiedAtFrames = 0;
    this.#resetAfterFrames = RESET_AFTER_BYTES / this.options.pageSize;
  }

  #copy(pass: number, thenReset: boolean): void {
    this.#busy = true;
    this.options.checkpointer().then(
      (checkpointer) =>
        checkpointer.ask<WorkerReply>({ ask: "checkpoint" }, [], (answer, death) => {
          const held = this.#done();
          if (death !== undefined || this.#closed) return;
          if ("failure" in answer) this.#notCopied(answer.failure.text);
          else this.#copied(answer.value as Copied, held ? MOST_PASSES : pass, thenReset || held);
        }),
      (error) => {
        this.#done();
        if (!this.#closed) this.#notCopied(errorText(error));
      },
    );
  }

  /**
   * Marks the end of a checkpoint or restart, and resumes writes. Returns true if writes were
   * paused.
   */
  #done(): boolean {
    const held = this.#holding;
    this.#busy = this.#holding = false;
    if (held) this.options.holdWrites(false);
    return held;
  }

  /** Logs a failed checkpoint, but only once until a checkpoint succeeds. */
  #notCopied(why: string): void {
    if (this.#failing) return;
    this.#failing = true;
    this.options.log.warn("cannot copy the log of a storage provider into its file", {
      provider: this.options.provider,
      error: why,
    });
  }

  #copied({ log, copied }: Copied, pass: number, thenReset: boolean): void {
    this.#failing = false;
    this.#copiedAtFrames = copied;
    if (!thenReset) return;
    const left = (Math.max(log, this.#frames) - copied) * this.options.pageSize;
    if (left > LEFT_FOR_WRITER_BYTES && pass < MOST_PASSES) this.#copy(pass + 1, true);
    else this.#reset();
  }

  #reset(): void {
    this.#busy = true;
    this.options.resetLog((answer) => {
      this.#done();
      if (answer === undefined) return;
      const outcome = "value" in answer ? answer.value as Sizes & { reset: boolean } : undefined;
      if (outcome?.reset) return this.#started();
      const frames = outcome?.logFrames ?? this.#resetAfterFrames;
      this.#resetAfterFrames = frames + RETRY_AFTER_BYTES / this.options.pageSize;
      if ("failure" in answer) this.#notCopied(answer.failure.text);
    });
  }
}
