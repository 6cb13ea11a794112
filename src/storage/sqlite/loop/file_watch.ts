import type { Log } from "../../../platform/log/log.ts";
import type { Timer, Timers } from "../../../platform/time/timers.ts";
import { type StorageFailure, StorageUnavailable } from "../../contract.ts";
import { identityOf, type OpenedFile, whyReplaced } from "../file/file_identity.ts";
import type { SyncedFile } from "./log_flusher.ts";

/** Every flush to disk also runs this check. */
const CHECK_EVERY_MS = 1000;

interface FileWatchOptions {
  readonly provider: string;
  readonly filePath: string;
  readonly timers: Timers;
  readonly log: Log;
  /** `failure` is undefined when the file is back. */
  changed(failure: StorageFailure | undefined): void;
}

/**
 * Detects that the open database or its write-ahead log was deleted, moved or replaced. Such a file
 * still accepts commits, but the commits are lost when the process exits, so the broker must not
 * acknowledge them. This class only calls `stat`, and never opens the database.
 */
export class FileWatch {
  readonly opened: readonly OpenedFile[];
  #failure: StorageFailure | undefined;
  #timer: Timer | undefined;
  #closed = false;

  /** Both files exist, because the writer thread has just opened them. */
  constructor(private readonly options: FileWatchOptions) {
    const { filePath } = options;
    this.opened = [filePath, filePath + "-wal"].map((path) => ({
      path,
      identity: identityOf(Deno.statSync(path)),
    }));
    this.#arm();
  }

  get missing(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * Returns a failure if a file is missing or replaced. The kernel has the names of open files in memory,
   * so this waits for no disk, and costs less than a trip to another thread.
   */
  check(): StorageFailure | undefined {
    const [database, log] = this.opened;
    // The database is checked last, so that the error names it if both files disappear between the
    // two checks.
    const logMissing = whyNot(log);
    const missing = whyNot(database) ?? logMissing;
    if (!this.#closed) this.#found(missing);
    return this.#failure;
  }

  /**
   * Returns `file` with a flush that also fails if the database or its write-ahead log was deleted,
   * moved or replaced.
   */
  guard(file: SyncedFile): SyncedFile {
    return {
      syncData: async () => {
        // The flush and the check both begin after the commits that they cover, so they can run in
        // parallel.
        const flushed = file.syncData();
        const failure = this.check();
        await flushed;
        if (failure !== undefined) throw failure;
      },
      close: () => file.close(),
    };
  }

  /**
   * Call this before closing the database: SQLite deletes the write-ahead log at close, and a check
   * would report the log as missing.
   */
  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  /**
   * Returns a failure if the database file was deleted, moved or replaced, or else undefined. Call
   * this after closing the database.
   */
  lost(): StorageFailure | undefined {
    const [database] = this.opened;
    const missing = whyNot(database);
    return missing === undefined ? undefined : this.#failureOf(missing);
  }

  #arm(): void {
    this.#timer = this.options.timers.after(CHECK_EVERY_MS, () => {
      this.check();
      this.#arm();
    }, "roughly");
  }

  #found(missing: string | undefined): void {
    if ((missing === undefined) === (this.#failure === undefined)) return;
    const { provider, filePath, log, changed } = this.options;
    if (missing === undefined) {
      this.#failure = undefined;
      log.error("the file of a storage provider is back: publishes are stored again", {
        provider,
        path: filePath,
      });
    } else {
      this.#failure = this.#failureOf(missing);
      log.error(
        "the file of a storage provider was taken away; what is published to it is refused",
        {
          provider,
          path: filePath,
          error: missing,
        },
      );
    }
    changed(this.#failure);
  }

  #failureOf(missing: string): StorageFailure {
    return new StorageUnavailable("failed", `storage ${this.options.filePath}: ${missing}`);
  }
}

function whyNot(file: OpenedFile): string | undefined {
  try {
    return whyReplaced(file, Deno.statSync(file.path));
  } catch (error) {
    if (
      error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory
    ) return `there is no file at ${file.path} any more`;
    // Other errors of `stat` do not show that the open file is gone.
    return undefined;
  }
}
