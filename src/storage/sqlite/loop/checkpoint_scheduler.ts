import { errorText, type Log } from "../../../platform/log/log.ts";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import type { Sizes, WorkerReply } from "../../database/requests/messages.ts";
import type { CheckpointerRequest, Copied } from "../messaging/file_messages.ts";
import type { WorkerLink } from "./worker_link.ts";

const MIB = 1024 * 1024;

/** A background checkpoint starts when the write-ahead log has grown by this many bytes. */
const COPY_AFTER_BYTES = 16 * MIB;
/**
 * When the write-ahead log reaches this size, other database work is paused so that the log can be
 * restarted from its beginning.
 */
const RESET_AFTER_BYTES = 64 * MIB;
/**
 * If the log exceeds its restart threshold (normally 64 MiB) by this many bytes, the disk is too
 * slow. Writes are then paused until the checkpoint ends.
 */
const HOLD_AFTER_BYTES = 48 * MIB;
/** A restart of the log can fail because another program is reading the database. */
const RETRY_AFTER_BYTES = 16 * MIB;
/**
 * Background checkpoints copy most of the log. The writer thread copies the rest, and all writes
 * wait meanwhile. If the rest is larger than this many bytes, another background checkpoint runs
 * first, up to `MOST_PASSES` in total.
 */
const LEFT_FOR_WRITER_BYTES = 4 * MIB;
const MOST_PASSES = 3;
/**
 * The worker takes about 12 MiB, and a lightly loaded broker needs it only once in several minutes.
 */
const IDLE_WORKER_MS = 10_000;

interface CheckpointSchedulerOptions {
  readonly provider: string;
  readonly pageSize: number;
  checkpointer(): Promise<WorkerLink<CheckpointerRequest>>;
  /** The next call of `checkpointer` starts a new one. */
  endCheckpointer(): Promise<void>;
  readonly timers: Timers;
  readonly log: Log;
  /** Has the writer set the mark of `LogMark` for a checkpoint, or without `begun` take it back. */
  markLog(begun?: SharedArrayBuffer): Promise<void>;
  holdWrites(held: boolean): void;
  /** Reads are paused meanwhile. */
  resetLog(answered: (answer: WorkerReply | undefined) => void): void;
}

/**
 * Decides when to checkpoint the write-ahead log and when to restart the log from its beginning.
 *
 * Under light load the background checkpoint copies the whole log, and SQLite restarts the log by
 * itself. Under heavy load the checkpoint never catches up with the writes. Above a size limit, the
 * writer thread therefore copies the remainder and restarts the log. On a nearly full disk the
 * writer thread checkpoints earlier (`workers/space/disk_space.ts`).
 */
export class CheckpointScheduler {
  #copiedAtFrames = 0;
  /** As the writer last reported. The checkpoint thread omits frames written while it works. */
  #frames = 0;
  #resetAfterFrames: number;
  #failing = false;
  #busy = false;
  #holding = false;
  #closed = false;
  #idle: Timer | undefined;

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
    this.#idle?.cancel();
  }

  /** Called when SQLite has restarted the log from its beginning. */
  #started(): void {
    this.#copiedAtFrames = 0;
    this.#resetAfterFrames = RESET_AFTER_BYTES / this.options.pageSize;
  }

  #copy(pass: number, thenReset: boolean): void {
    this.#busy = true;
    this.#idle?.cancel();
    this.options.checkpointer().then(
      async (checkpointer) => {
        const begun = new SharedArrayBuffer(4);
        if (!this.#closed) await this.options.markLog(begun);
        if (this.#closed) return void this.#done();
        checkpointer.ask<WorkerReply>({ ask: "checkpoint", begun }, [], (answer, death) => {
          const held = this.#done();
          if (death !== undefined || this.#closed) return;
          void this.options.markLog();
          if ("failure" in answer) this.#notCopied(answer.failure.text);
          else this.#copied(answer.value as Copied, held ? MOST_PASSES : pass, thenReset || held);
        });
      },
      (error) => {
        this.#done();
        if (!this.#closed) this.#notCopied(errorText(error));
      },
    );
  }

  /** Returns true if writes were paused. */
  #done(): boolean {
    const held = this.#holding;
    this.#busy = this.#holding = false;
    this.#idle?.cancel();
    if (!this.#closed) this.#idle = this.options.timers.after(IDLE_WORKER_MS, this.#endWorker);
    if (held) this.options.holdWrites(false);
    return held;
  }

  readonly #endWorker = () => {
    this.options.endCheckpointer().catch((error) => this.#notCopied(errorText(error)));
  };

  /** Further failures are not logged until a checkpoint has succeeded. */
  #notCopied(why: string): void {
    if (this.#failing) return;
    this.#failing = true;
    this.options.log.warn(
      "a SQLite checkpoint failed, so the -wal file grows; check the free space and other programs' transactions",
      {
        provider: this.options.provider,
        error: why,
      },
    );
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
