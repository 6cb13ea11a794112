import type { Log } from "../../../platform/log.ts";
import type { Timer, Timers } from "../../../platform/timers.ts";
import { StorageFailure } from "../../contract.ts";
import type { SyncedFile } from "./log_flusher.ts";

/** The interval between checks of the files. Every flush also checks them. */
const CHECK_EVERY_MS = 1000;

export interface FileWatchOptions {
  readonly provider: string;
  /** The path of the open database. Its write-ahead log is in the same folder. */
  readonly filePath: string;
  readonly timers: Timers;
  readonly log: Log;
  /** Called with a failure when a file goes missing, and with undefined when it is back. */
  changed(failure: StorageFailure | undefined): void;
}

interface OpenedFile {
  readonly path: string;
  readonly identity: string;
}

/**
 * Checks that the open database and its write-ahead log are still the files at their paths. A file
 * that was deleted, moved or replaced still accepts commits, but they are lost when the process
 * exits, so they must not be acknowledged. This class only calls `stat`, and never opens the
 * database.
 */
export class FileWatch {
  readonly #opened: readonly OpenedFile[];
  #failure: StorageFailure | undefined;
  #timer: Timer | undefined;
  #closed = false;
  #checksBegun = 0;
  /**
   * The number of the newest check that has finished. Checks can finish out of order, and the
   * result of an older one is ignored.
   */
  #latestCheck = 0;

  /**
   * Records the device and inode of both files. They exist, because the writer has just opened
   * them.
   */
  constructor(private readonly options: FileWatchOptions) {
    const { filePath } = options;
    this.#opened = [filePath, filePath + "-wal"].map((path) => ({
      path,
      identity: identityOf(Deno.statSync(path)),
    }));
    this.#arm();
  }

  /** True if the latest check found a file missing or replaced, so new writes would be lost. */
  get missing(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * Checks the files now. Returns a failure if the commits so far would be lost, or else undefined.
   */
  async check(): Promise<StorageFailure | undefined> {
    const check = ++this.#checksBegun;
    const [database, log] = this.#opened;
    // The database is checked last, so that the error names it if both files disappear between the
    // two checks.
    const logMissing = await whyNot(log);
    const missing = await whyNot(database) ?? logMissing;
    if (!this.#closed && check > this.#latestCheck) {
      this.#latestCheck = check;
      this.#found(missing);
    }
    return this.#failure;
  }

  /** Wraps `file` so that a flush fails if the database or its log is no longer at its path. */
  guard(file: SyncedFile): SyncedFile {
    return {
      syncData: async () => {
        // The flush and the check both begin after the commits that they cover, so they can run in
        // parallel.
        const [, failure] = await Promise.all([file.syncData(), this.check()]);
        if (failure !== undefined) throw failure;
      },
      close: () => file.close(),
    };
  }

  /**
   * Stops the checks. Call it before closing the database, because SQLite then deletes the
   * write-ahead log itself.
   */
  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  /**
   * Checks the database file once more after it is closed. Returns a failure if it is missing or
   * replaced.
   */
  async lost(): Promise<StorageFailure | undefined> {
    const [database] = this.#opened;
    const missing = await whyNot(database);
    return missing === undefined ? undefined : this.#failureOf(missing);
  }

  #arm(): void {
    this.#timer = this.options.timers.after(CHECK_EVERY_MS, () => {
      this.check().then(() => {
        if (!this.#closed) this.#arm();
      });
    });
  }

  /** Records the result of a check, and logs and reports it if the state has changed. */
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
    return new StorageFailure("failed", `storage ${this.options.filePath}: ${missing}`);
  }
}

function identityOf({ dev, ino }: Deno.FileInfo): string {
  return `${dev}:${ino}`;
}

/** Returns an error text if `path` is no longer the file that was opened, or else undefined. */
async function whyNot({ path, identity }: OpenedFile): Promise<string | undefined> {
  try {
    if (identityOf(await Deno.stat(path)) === identity) return undefined;
    return `another file stands at ${path} than the one that is open`;
  } catch (error) {
    if (
      error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory
    ) return `there is no file at ${path} any more`;
    // Other errors of `stat` do not show that the open file is gone.
    return undefined;
  }
}
