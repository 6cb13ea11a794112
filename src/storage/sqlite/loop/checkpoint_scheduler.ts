import { errorText, type Log } from "../../../platform/log.ts";
import type { Sizes, WorkerReply } from "../../database/messages.ts";
import type { CheckpointerRequest, Copied } from "../file_messages.ts";
import type { WorkerLink } from "./worker_link.ts";

const MIB = 1024 * 1024;

/** Growth of the log after which the keeper copies it into the file. */
const COPY_AFTER_BYTES = 16 * MIB;
/** Size past which the writer starts the log again in a turn of its own. */
const RESET_AFTER_BYTES = 64 * MIB;
/** Further growth during a copy at which writes wait for it: the disk is slower than they are. */
const HOLD_AFTER_BYTES = 48 * MIB;
/** Growth after a reset that an outside reader prevented, before the next try. */
const RETRY_AFTER_BYTES = 16 * MIB;
/** What may be left for the writer to copy in its turn; more is copied by another pass first. */
const LEFT_FOR_WRITER_BYTES = 4 * MIB;
const MOST_PASSES = 3;

export interface CheckpointSchedulerOptions {
  readonly provider: string;
  readonly pageSize: number;
  /** The worker that copies, started and opened when it is first needed. */
  checkpointer(): Promise<WorkerLink<CheckpointerRequest>>;
  readonly log: Log;
  /** The writer is given nothing new while this says true. */
  holdWrites(held: boolean): void;
  /** Gives the writer a turn to start the log again; reads are held back meanwhile. */
  resetLog(answered: (answer: WorkerReply | undefined) => void): void;
}

/**
 * Decides when the write-ahead log is copied and started again. Light load: the keeper's
 * copy catches up and the writer starts again by itself. Under load it never quite does, so past a
 * bound the writer gets one turn for the little that is left. On a disk that is low on space the writer
 * checkpoints sooner by itself (`workers/disk_space.ts`).
 */
export class CheckpointScheduler {
  #copiedAtFrames = 0;
  /** As the writer last saw them. The keeper knows only those that were there when its pass began. */
  #frames = 0;
  #resetAfterFrames: number;
  #failing = false;
  #busy = false;
  #holding = false;
  #closed = false;

  constructor(private readonly options: CheckpointSchedulerOptions) {
    this.#resetAfterFrames = RESET_AFTER_BYTES / options.pageSize;
  }

  looked({ logFrames }: Sizes): void {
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

  /** The log began again. */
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

  /** A copy or a reset has ended. True when writes have waited for it. */
  #done(): boolean {
    const held = this.#holding;
    this.#busy = this.#holding = false;
    if (held) this.options.holdWrites(false);
    return held;
  }

  /** Said once until a copy succeeds. */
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
