/**
 * Runs one backup on a thread and watches its progress. This side copies the files, so the thread is
 * free to end its read transaction even while a write to the target hangs.
 */
import { threadCollectors } from "../../platform/memory/garbage.ts";
import type { CopyProgress } from "./copy.ts";
import { copyFiles } from "./files_copy.ts";
import type { UsedPages } from "./free_pages.ts";
import type { BackupNews, BackupRequest } from "./worker.ts";
import type { MadeBackup } from "./scheduled.ts";
import { lastingReader } from "./lasting_reader.ts";
import { BACKUP_WORKER } from "./names.ts";
import { advisedText } from "../sqlite/errors/damage.ts";
import { UnreadableBlock } from "../damage/files/blocks.ts";

/** A sleeping NAS needs up to half of this to wake. */
const STALL_MS = 30_000;

/** One statement of the check can read the whole copy, so it is given time by this slow speed. */
const CHECKED_BYTES_PER_MS = 100;

export class RunningBackup {
  /** Rejects with the reason if the backup fails, is cancelled or makes no progress. */
  readonly made: Promise<MadeBackup>;
  /** True while the thread or a write is under way. That can outlast `made` on a hung disk. */
  busy = true;
  /** True if the backup has failed, and the database itself is damaged. */
  sourceDamaged = false;
  /** Resolves when the thread has finished reading the database. */
  readonly read: Promise<void>;
  readonly #worker: Worker;
  readonly #outcome = Promise.withResolvers<MadeBackup>();
  readonly #read = Promise.withResolvers<void>();
  readonly #cancelled = new Int32Array(new SharedArrayBuffer(4));
  readonly #collect = new Int32Array(new SharedArrayBuffer(4));
  #collected = Promise.withResolvers<void>();
  #copying: Promise<void> | undefined;
  #bytes = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly spawn: (name: string) => Worker,
    database: string,
    target: BackupRequest["target"],
    private readonly progress?: CopyProgress,
  ) {
    const worker = this.#worker = spawn(BACKUP_WORKER);
    this.made = this.#outcome.promise;
    this.read = this.#read.promise;
    worker.onmessage = ({ data }) => this.#hear(data);
    worker.onerror = (event) => {
      event.preventDefault();
      this.#hear({ error: event.message });
    };
    const shared = { cancelled: this.#cancelled, collect: this.#collect };
    worker.postMessage({ database, target, ...shared } satisfies BackupRequest);
    this.#expectProgress(STALL_MS);
  }

  cancel(why: string): void {
    if (Atomics.exchange(this.#cancelled, 0, 1) !== 0) return;
    clearTimeout(this.#timer);
    this.#stopCollecting();
    if (this.#copying !== undefined) this.#worker.postMessage(why);
    this.#outcome.reject(new Error(why));
  }

  #expectProgress(ms: number): void {
    clearTimeout(this.#timer);
    if (this.#cancelled[0] !== 0) return;
    const seconds = Math.round(ms / 1_000);
    const why = `no progress for ${seconds} s; check the disk or mount of the backup`;
    this.#timer = setTimeout(() => this.cancel(why), Math.min(ms, 2 ** 31 - 1));
  }

  #hear(news: BackupNews): void {
    if ("collected" in news) return this.#collected.resolve();
    if ("compacting" in news) {
      return this.#expectProgress(STALL_MS + news.compacting / CHECKED_BYTES_PER_MS);
    }
    if ("copy" in news) {
      this.#copying = this.#copy(...news.copy).then(() => null, (error) => {
        this.sourceDamaged = error instanceof UnreadableBlock;
        return advisedText(error);
      })
        .then((answer) => this.#worker.postMessage(answer));
      return;
    }
    this.#read.resolve();
    if ("checking" in news) {
      if (this.#cancelled[0] === 0) threadCollectors.add(this.#collector);
      this.#expectProgress(STALL_MS + this.#bytes / CHECKED_BYTES_PER_MS);
      return this.progress?.checking(news.checking);
    }
    clearTimeout(this.#timer);
    this.#stopCollecting();
    this.#worker.terminate();
    Promise.resolve(this.#copying).then(() => this.busy = false);
    this.sourceDamaged ||= "error" in news && news.sourceDamaged === true;
    if ("error" in news) this.#outcome.reject(new Error(news.error));
    else this.#outcome.resolve(news.made);
  }

  async #copy(
    source: string,
    partial: string,
    total: number,
    keepFree: number,
    used?: UsedPages,
  ): Promise<void> {
    this.#bytes = total;
    const copied = (bytes: number) => {
      if (this.#cancelled[0] !== 0) throw new Error("the backup was cancelled");
      this.#expectProgress(STALL_MS);
      this.progress?.copied(Math.min(bytes, total), total);
    };
    copied(0);
    await copyFiles(
      await lastingReader(source, this.spawn),
      source,
      partial,
      copied,
      keepFree,
      used,
    );
  }

  readonly #collector = () => {
    this.#collected = Promise.withResolvers();
    Atomics.store(this.#collect, 0, 1);
    return this.#collected.promise;
  };

  #stopCollecting(): void {
    threadCollectors.delete(this.#collector);
    this.#collected.resolve();
  }
}
