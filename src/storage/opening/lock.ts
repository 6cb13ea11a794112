import type { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { inheritOwner } from "../../platform/file_owner.ts";
import { createPrivate, inodeAt } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { StorageFailure, StorageHeld } from "../contract.ts";
import { isLocked, markLocked } from "../../platform/locked_files.ts";
import {
  isReadOnly,
  SQLITE_BUSY,
  SQLITE_FULL,
  SQLITE_NOTADB,
  sqliteCode,
} from "../sqlite/errors/result_codes.ts";
import { openDatabase } from "../sqlite/file/open_database.ts";

const TRY_EVERY_MS = 100;

const NO_LOCK_FILE = "is not a lock file; if nothing uses it, remove it";

/**
 * A file lock which ensures that only one broker at a time uses a database file or snapshot
 * directory. The lock file is a small SQLite database that is locked exclusively. The kernel
 * releases the lock when the process ends, even after a crash.
 *
 * The lock does not stop other programs from reading or writing the data files.
 */
export class ProviderLock {
  #database: DatabaseSync | undefined;
  readonly #marks = new DisposableStack();

  private constructor(
    readonly path: string,
    database: DatabaseSync,
    private readonly created: boolean,
  ) {
    this.#database = database;
    this.protect(path);
  }

  /** Keeps this process from opening a file that SQLite has locked, until the release. */
  protect(path: string): void {
    this.#marks.use(markLocked(path));
  }

  /**
   * Call it before accessing any data file of the provider. It blocks the event loop for one small
   * write, so call it before accepting clients.
   *
   * @throws StorageFailure if another broker holds the lock or the file cannot be written. A lock
   *   file that this call created is then removed, unless another broker holds it.
   */
  static take(path: string, provider: string): ProviderLock {
    return ProviderLock.takeFor(path, `storage provider "${provider}"`);
  }

  /**
   * Waits for as long as another broker holds the lock.
   * @throws if `stop` is aborted
   */
  static async whenFree(path: string, provider: string, stop: AbortSignal): Promise<ProviderLock> {
    for (;; await sleep(TRY_EVERY_MS, undefined, { signal: stop })) {
      try {
        return ProviderLock.take(path, provider);
      } catch (error) {
        if (!(error instanceof StorageHeld)) throw error;
      }
    }
  }

  /**
   * @param guarded names the locked data in error messages
   * @param ownedLike the path whose owner a new lock file gets from root. A kill leaves that file
   *   behind, and it would lock the broker's user out.
   */
  static takeFor(path: string, guarded: string, ownedLike?: string): ProviderLock {
    const refused = (why: string, cause?: unknown, Failure = StorageFailure) =>
      new Failure("failed", `${guarded}: lock ${path} ${why}`, { cause });
    let created = false;
    let database: DatabaseSync | undefined;
    try {
      created = createPrivate(path);
      const inode = Deno.statSync(path).ino;
      database = openDatabase(path);
      // In a folder such as /tmp, even root may be unable to open it afterwards.
      if (created && ownedLike !== undefined) inheritOwner(path, ownedLike);
      claim(database);
      // A lock on a file that was deleted or replaced protects nothing. This can happen because a
      // broker that fails to start removes the lock file that it created.
      if (inodeAt(path) !== inode) {
        throw refused("was replaced while it was being taken; start again");
      }
      return new ProviderLock(path, database, created);
    } catch (error) {
      database?.close();
      if (error instanceof StorageFailure) throw error;
      const code = sqliteCode(error);
      if (code === SQLITE_BUSY) throw refused("is held by another broker", error, StorageHeld);
      if (created) Deno.removeSync(path);
      if (code === SQLITE_NOTADB) {
        throw refused(NO_LOCK_FILE, error);
      }
      if (error instanceof Deno.errors.NotFound) {
        throw refused("cannot be made: its directory is not there; make it first", error);
      }
      throw refused(`cannot be taken: ${errorText(error)}`, error);
    }
  }

  /**
   * Returns undefined on a read-only file system, where no lock can be written.
   * @throws StorageFailure if a broker holds the lock, even if the caller's mount is read-only
   */
  static takeToRead(path: string, source: string): ProviderLock | undefined {
    try {
      return ProviderLock.takeFor(path, source, source);
    } catch (error) {
      if (!isReadOnly((error as Error).cause)) throw error;
      return undefined;
    }
  }

  /** The lock file is not removed, and the next start reuses it. */
  release(): void {
    this.#database?.close();
    this.#database = undefined;
    this.#marks.dispose();
  }

  /** Releases the lock after a failed start, and removes the lock file if that start created it. */
  abandon(): void {
    if (this.created && this.#database !== undefined) Deno.removeSync(this.path);
    this.release();
  }
}

/**
 * A row is always written: without a write, an existing file would get only a shared lock, and two
 * brokers could start.
 *
 * If the disk is full, an exclusive transaction is left open instead. The broker must be able to
 * start on a full disk, because only a running broker can delete messages.
 */
function claim(database: DatabaseSync): void {
  database.prepare("PRAGMA locking_mode=EXCLUSIVE").all();
  database.prepare("BEGIN EXCLUSIVE").run();
  try {
    database.prepare(
      "CREATE TABLE IF NOT EXISTS holder (id INTEGER PRIMARY KEY, pid INTEGER, since TEXT) STRICT",
    ).run();
    database.prepare("INSERT OR REPLACE INTO holder VALUES (1, ?, datetime('now'))").run(Deno.pid);
    database.prepare("COMMIT").run();
  } catch (error) {
    if (sqliteCode(error) !== SQLITE_FULL) throw error;
    // SQLite rolled the transaction back when the disk was full, so begin a new one.
    database.prepare("BEGIN EXCLUSIVE").run();
  }
}

/**
 * Looks at a lock file without locking it.
 * @throws StorageFailure if a start could not use the file
 */
export function demandLockFile(path: string, provider: string): void {
  if (isLocked(path)) return;
  const head = new Uint8Array(16);
  try {
    using file = Deno.openSync(path);
    // SQLite takes a file of one byte for an empty one.
    if ((file.readSync(head) ?? 0) <= 1) return;
  } catch (error) {
    // The lock is private even where others may read the data.
    if (error instanceof Deno.errors.NotFound || isReadOnly(error)) return;
    throw error;
  }
  if (new TextDecoder().decode(head) === "SQLite format 3\0") return;
  throw new StorageFailure(
    "failed",
    `storage provider "${provider}": lock ${path} ${NO_LOCK_FILE}`,
  );
}
