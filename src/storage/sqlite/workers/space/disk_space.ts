import type { DatabaseSync } from "node:sqlite";
import { errorText } from "../../../../platform/log/log.ts";
import { blockThread } from "../../../../platform/threads.ts";
import type { ReserveShare } from "../../../database/writes/reserve.ts";
import type { Say } from "../../messaging/file_messages.ts";
import type { DiskRoom } from "../../file/disk_room.ts";
import {
  type FreeSpace,
  LOW_SPACE_BYTES,
  measureDiskSync,
  UNKNOWN_SPACE,
} from "../../../../platform/free_space.ts";
import {
  BUSY_TIMEOUT_MS,
  isFull,
  LOG_KEPT_BYTES,
  pragma,
  pragmaNumber,
  sizeOf,
} from "../connection/connection.ts";
import type { CheckpointMode, LogMark } from "./log_mark.ts";
import { ReserveFile } from "./reserve_file.ts";
import type { SqliteTransactions } from "../writes/transactions.ts";
import { repeatingFailedRead, reportDamage } from "../../errors/damage.ts";

const KIB = 1024;

/**
 * On a nearly full disk, the write-ahead log may use this fraction of the available space. The
 * available space is the free space plus the log's current size.
 */
const LOG_SHARE = 1 / 8;
const SMALLEST_LOG_BYTES = 512 * KIB;

/**
 * The fraction of the free disk space that is set aside in a placeholder file, for use when the
 * disk is full.
 */
const RESERVE_SHARE = 1 / 16;
const SMALLEST_RESERVE_BYTES = 256 * KIB;
const LARGEST_RESERVE_BYTES = 16 * KIB * KIB;

/** With less free space than this, the disk counts as full. */
const EXHAUSTED_BYTES = 64 * KIB;

/** The space that SQLite needs to open a database, which is the first block of the WAL index. */
const OPENING_BYTES = 32 * KIB;

/**
 * The smallest useful size of the write-ahead log file. On a full disk, a smaller file might not
 * fit even one small publish. Any write is then allowed to use reserved disk space to grow the
 * file.
 */
const USABLE_LOG_BYTES = 128 * KIB;

const TRANSACTIONS_PER_MEASURE = 16;

/** After a timeout, checkpoints do not wait for readers during `NO_WAIT_MS`. */
const READER_WAIT_MS = 500;
const NO_WAIT_MS = 5_000;

const CHECKPOINT_POLL_MS = 5;

function measureSpace(filePath: string): FreeSpace {
  try {
    return measureDiskSync(filePath);
  } catch {
    // The file was moved away, which the provider reports, or its file system has no such call.
    return UNKNOWN_SPACE;
  }
}

/** If the disk is too full to open the database, shrinks the reserve file first. */
export function withRoomToOpen<T>(filePath: string, open: () => T): T {
  const reserve = new ReserveFile(filePath);
  if (measureSpace(filePath).available < OPENING_BYTES) reserve.release(OPENING_BYTES);
  for (;;) {
    try {
      return open();
    } catch (error) {
      // Another program may have taken the space first.
      if (!isFull(error) || !reserve.release(OPENING_BYTES)) throw error;
    }
  }
}

/**
 * Keeps a database writable on a nearly full disk. Runs on the writer thread, between transactions.
 *
 * A checkpoint copies the write-ahead log into the database file, and may need disk space to grow
 * that file. Without the space, SQLite cannot reuse the log, and every write fails, even a
 * deletion. The class prevents this in three ways.
 *
 * First, it sets disk space aside in a placeholder file, called the reserve.
 *
 * Second, it runs a checkpoint early, as soon as one of these is true:
 * - The log has reached one eighth of the available disk space.
 * - The checkpoint would need more than half of the reserve.
 *
 * Third, it limits the space that each kind of write may use:
 * - Publishes may not use the reserve. They get half of the other free space, because each new page
 *   is written twice: to the log, and then to the database file.
 * - Writes that create sessions may use half of the reserve.
 * - Writes that help to empty the database may use the whole reserve.
 */
export class DiskSpace {
  readonly #reserve: ReserveFile;
  readonly #pageSize: number;
  #low = false;
  /** The free disk space in bytes that this process could use, as last measured. */
  #free = Infinity;
  /**
   * The number of free disk bytes that are reserved for the root user and unusable for this
   * process. Undefined until the number is known.
   */
  #denied: number | undefined;
  /** The target never decreases, so the file grows back to its full size after an emergency. */
  #reserveWanted = SMALLEST_RESERVE_BYTES;
  #logLimit = Infinity;
  #logKept = LOG_KEPT_BYTES;
  #publishPages = Infinity;
  /** True if a transaction has committed since this class last restarted the write-ahead log. */
  #logUsed = true;
  #transactionsLeft = 0;
  #bytesLeft = 0;
  #waitAgainAt = -Infinity;
  #saidNoReserve = false;
  /** True from a refused write until the next stored publish or measurement. */
  #hasRefused = false;

  /**
   * True if publishes must be refused because the next checkpoint needs all the remaining disk
   * space.
   */
  starved = false;

  constructor(
    private readonly database: DatabaseSync,
    private readonly transactions: SqliteTransactions,
    private readonly filePath: string,
    private readonly say: Say,
    private readonly room: DiskRoom,
    private readonly messageBytes: number,
    private readonly logMark: LogMark,
  ) {
    this.#reserve = new ReserveFile(filePath);
    this.#pageSize = pragmaNumber(this.database, "page_size");
  }

  start(low: boolean): void {
    if (low || this.#reserve.bytes > 0) this.adjust();
  }

  get exhausted(): boolean {
    return this.#usable(measureSpace(this.filePath)) < EXHAUSTED_BYTES;
  }

  /** Never throws, because the transaction is already stored. */
  committed(bytes: number): void {
    this.#logUsed = true;
    if (!this.#low && !this.#hasRefused) return;
    if (bytes > 0) this.#hasRefused = false;
    this.#bytesLeft -= bytes;
    if (this.#low && (--this.#transactionsLeft <= 0 || this.#bytesLeft <= 0)) this.adjust();
    else this.#tellRoom();
  }

  /** Call it when a write has failed for good on a full disk. Never throws. */
  refused(): void {
    this.#hasRefused = true;
    this.#tellRoom();
  }

  /** After a refusal only the free pages count, because a quota may deny what the disk reports. */
  #tellRoom(): void {
    this.#guarded(() => {
      const size = (name: string) => pragmaNumber(this.database, name) * this.#pageSize;
      // The file never shrinks, so queues that borrow must leave the log of the largest message its space.
      const most = this.#hasRefused ? 0 : this.#publishPages * this.#pageSize - this.messageBytes;
      const growth = Math.max(0, most - size("page_count"));
      this.room.set(growth + size("freelist_count"), this.#hasRefused);
    });
  }

  /** Never throws. */
  adjust(): void {
    this.#guarded(() => {
      this.#measure();
      if (this.#checkpointIsDue() && this.#checkpoint()) this.#measure();
    });
    this.#hasRefused = false;
    this.#tellRoom();
  }

  /**
   * Tries to free disk space after a transaction failed on a full disk. Returns true if a retry may
   * succeed.
   * @param noSpace true if the file system refused a write, and false if only SQLite's
   *   `max_page_count` was reached
   * @param share how much of the disk space set aside for emergencies the transaction may use
   */
  recover(noSpace: boolean, share: ReserveShare): boolean {
    // A second try must compare with the same values as the first.
    const pages = this.#publishPages;
    const free = this.#free;
    const starved = this.starved;
    return this.#guarded(() => {
      if (noSpace) this.#learnDenied();
      this.#measure();
      const worthwhile = noSpace || this.#growth() > 0 || this.#logIsOversized();
      if (worthwhile && this.#logUsed && this.#checkpoint()) {
        this.#measure();
        return true;
      }
      if (this.#publishPages > pages && this.#free > free || starved && !this.starved) return true;
      return noSpace && this.#moveReserveToLog(share);
    }) ?? false;
  }

  #moveReserveToLog(share: ReserveShare): boolean {
    const held = this.#reserve.bytes;
    const log = sizeOf(this.filePath + "-wal");
    // Publishes can reuse free pages only if the write-ahead log has some space, and a stop deletes
    // that log.
    const keptFromPublishes = log < SMALLEST_LOG_BYTES ? SMALLEST_RESERVE_BYTES : Infinity;
    const keptFrom = { none: keptFromPublishes, half: this.#reserveWanted / 2, all: 0 };
    const kept = log < USABLE_LOG_BYTES ? 0 : keptFrom[share];
    if (held <= kept + this.#growth() || !this.#reserve.release()) return false;
    this.#extendLog(held - this.#reserve.bytes);
    return true;
  }

  /**
   * Claims free disk space for the write-ahead log, by appending up to `most` zero bytes to the log
   * file. Other programs then cannot take that space. This is safe for two reasons. SQLite ignores
   * data after the last valid frame. SQLite also holds no lock on the log file, so closing the file
   * here releases no lock.
   */
  #extendLog(most: number): void {
    const path = this.filePath + "-wal";
    const bytes = Math.min(most, this.#usable(measureSpace(this.filePath)));
    if (bytes <= 0) return;
    try {
      Deno.writeFileSync(path, new Uint8Array(bytes), { append: true, create: false });
    } catch (error) {
      // The other program was faster, and the next attempt releases more.
      if (!this.exhausted) throw error;
    }
  }

  /**
   * Closes the database by calling `close`, which makes SQLite delete the write-ahead log. If the
   * disk was full, fills the freed space with a placeholder file. This keeps other programs from
   * taking the space that the broker needs to start again.
   */
  closing<T>(close: () => T): T {
    const wasFull = this.#low && this.#free < SMALLEST_RESERVE_BYTES;
    const closed = close();
    if (wasFull) {
      const freed = this.#usable(measureSpace(this.filePath));
      this.#growReserve(Math.min(freed, SMALLEST_LOG_BYTES + OPENING_BYTES));
    }
    return closed;
  }

  withReserve<T>(checkpoint: () => T): T {
    for (;;) {
      try {
        return repeatingFailedRead(checkpoint);
      } catch (error) {
        if (!isFull(error) || !this.#reserve.release()) throw error;
      }
    }
  }

  #guarded<T>(work: () => T): T | undefined {
    try {
      return repeatingFailedRead(work);
    } catch (error) {
      reportDamage(error);
      // A disk that stays full is reported by the write that it refuses.
      if (!isFull(error)) this.say("cannot adjust storage to its free space", fieldsOf(error));
      return undefined;
    }
  }

  #usable({ available, forRoot }: FreeSpace): number {
    if (forRoot === 0) return available;
    this.#denied ??= Deno.uid() === 0 ? 0 : Infinity;
    return available + Math.max(0, forRoot - this.#denied);
  }

  /**
   * Lowers the estimate of free disk space after a write has failed on a full disk. A broker that
   * runs as root counts the blocks reserved for root as free. In a container, even root may be
   * unable to use those blocks, so this method stops counting them.
   */
  #learnDenied(): void {
    const { available, forRoot } = measureSpace(this.filePath);
    if (available === 0 && this.#denied !== Infinity) this.#denied = forRoot;
  }

  /** Returns the number of bytes by which the next checkpoint will grow the database file. */
  #growth(): number {
    return Math.max(
      0,
      pragmaNumber(this.database, "page_count") * this.#pageSize - sizeOf(this.filePath),
    );
  }

  #measure(): void {
    const space = measureSpace(this.filePath);
    this.#free = this.#usable(space);
    this.#low = space.available < LOW_SPACE_BYTES;
    if (!this.#low) return this.#liftLimits(space);
    const reserve = this.#fillReserve();
    const free = this.#free;
    const forLog = Math.min(free, LOW_SPACE_BYTES) + sizeOf(this.filePath + "-wal");
    this.#logLimit = Math.max(SMALLEST_LOG_BYTES, forLog * LOG_SHARE);
    // A power of two, so that the setting seldom changes.
    this.#keepLog(Math.min(LOG_KEPT_BYTES, 2 ** Math.ceil(Math.log2(this.#logLimit))));
    const pagesWith = (bytes: number) =>
      Math.floor((sizeOf(this.filePath) + Math.max(0, bytes) / 2) / this.#pageSize);
    this.#publishPages = pagesWith(free - Math.max(0, this.#reserveWanted - reserve));
    this.transactions.limitByDisk({
      none: this.#publishPages,
      half: pagesWith(free + reserve - this.#reserveWanted / 2),
      all: pagesWith(free + reserve),
    });
    const growth = this.#growth();
    this.starved = growth > reserve / 2 && free < growth;
    this.#transactionsLeft = TRANSACTIONS_PER_MEASURE;
    this.#bytesLeft = Math.min(reserve, this.#logLimit) / 8;
  }

  #liftLimits({ available }: FreeSpace): void {
    this.#logLimit = this.#publishPages = Infinity;
    this.starved = false;
    this.#keepLog(LOG_KEPT_BYTES);
    this.transactions.limitByDisk(undefined);
    // A disk that hovers around the mark must not have the reserve written again and again.
    if (available >= 2 * LOW_SPACE_BYTES && available < Infinity) this.#reserve.remove();
  }

  #keepLog(bytes: number): void {
    if (bytes !== this.#logKept) pragma(this.database, `journal_size_limit=${bytes}`);
    this.#logKept = bytes;
  }

  /** Returns the reserve file's new size. */
  #fillReserve(): number {
    const held = this.#reserve.bytes;
    const share = (this.#free + held) * RESERVE_SHARE;
    this.#reserveWanted = Math.min(LARGEST_RESERVE_BYTES, Math.max(this.#reserveWanted, share));
    const more = Math.min(this.#reserveWanted - held, this.#free / 2);
    if (more < EXHAUSTED_BYTES || this.#free < SMALLEST_RESERVE_BYTES) return held;
    this.#growReserve(more);
    const { bytes } = this.#reserve;
    this.#free = Math.max(0, this.#free - (bytes - held));
    return bytes;
  }

  #growReserve(bytes: number): void {
    try {
      this.#reserve.grow(bytes);
    } catch (error) {
      if (!this.#saidNoReserve) {
        this.say("cannot set disk space aside for storage", fieldsOf(error));
      }
      this.#saidNoReserve = true;
    }
  }

  #checkpointIsDue(): boolean {
    if (!this.#low || !this.#logUsed) return false;
    const frames = Number(pragma(this.database, "wal_checkpoint(NOOP)").log);
    return frames * this.#pageSize >= this.#logLimit || this.#growth() > this.#reserve.bytes / 2;
  }

  #logIsOversized(): boolean {
    return sizeOf(this.filePath + "-wal") > 2 * this.#logKept;
  }

  /**
   * Copies the whole log into the database. Returns false if a reader prevented that.
   * @param empties true to leave none of its old frames in the log's file
   */
  mergeLog(empties: boolean): boolean {
    if (!empties) return this.#checkpoint();
    const held = Math.min(sizeOf(this.filePath + "-wal"), LARGEST_RESERVE_BYTES);
    return this.#checkpoint("TRUNCATE", this.#low ? Math.max(held, SMALLEST_LOG_BYTES) : 0);
  }

  /**
   * Returns false if a reader prevented the restart. A restarted log keeps its blocks, which no other
   * program can then take.
   * @param claimed the bytes that a truncated log takes again at once
   */
  #checkpoint(
    mode: CheckpointMode = this.#logIsOversized() ? "TRUNCATE" : "RESTART",
    claimed = SMALLEST_LOG_BYTES,
  ): boolean {
    const began = performance.now();
    const waits = began >= this.#waitAgainAt;
    pragma(this.database, `busy_timeout=${waits ? READER_WAIT_MS : 0}`);
    try {
      for (;;) {
        const { busy, log } = this.withReserve(() => this.logMark.checkpoint(mode));
        if (busy === 0) break;
        // SQLite does not wait for another connection's checkpoint, and then reports a log size of
        // -1.
        if (log !== -1 || !waits || performance.now() - began > BUSY_TIMEOUT_MS) {
          if (waits) this.#waitAgainAt = performance.now() + NO_WAIT_MS;
          return false;
        }
        blockThread(CHECKPOINT_POLL_MS);
      }
    } finally {
      pragma(this.database, `busy_timeout=${BUSY_TIMEOUT_MS}`);
    }
    this.#waitAgainAt = -Infinity;
    this.#logUsed = false;
    if (mode === "TRUNCATE") this.#extendLog(claimed);
    return true;
  }
}

function fieldsOf(error: unknown): { readonly error: string } {
  return { error: errorText(error) };
}
