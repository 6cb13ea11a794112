import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { ReserveShare } from "../../../database/writes/reserve.ts";
import { SQLITE_BUSY, sqliteCode } from "../../errors/result_codes.ts";
import { BUSY_TIMEOUT_MS, pragma } from "../connection/connection.ts";

/** SQLite's own limit on the number of pages in a database. */
const MOST_PAGES = 0xffff_fffe;

/**
 * Publishes are refused at `publish` pages. The pages from there up to `total` are reserved for
 * other writes.
 */
interface Ceiling {
  readonly publish: number;
  readonly total: number;
}

const NO_CEILING: Ceiling = { publish: MOST_PAGES, total: MOST_PAGES };

/** The size limits on a nearly full disk, in pages, for each share of the disk reserve. */
type DiskLimits = Readonly<Record<ReserveShare, number>>;

const NO_DISK_LIMITS: DiskLimits = { none: MOST_PAGES, half: MOST_PAGES, all: MOST_PAGES };

/**
 * Runs the transactions of the write connection, and limits the database's size with the pragma
 * `max_page_count`. The database may grow to the configured `max_bytes`, or less if the disk is
 * nearly full. The last part of this space is a reserve that publishes may not use. So when
 * publishes have filled the database, other writes, such as deletions, still succeed.
 * `max_page_count` normally excludes the reserve. A transaction can raise it to include the
 * reserve, until the next commit or rollback.
 */
export class SqliteTransactions {
  readonly #begin: StatementSync;
  readonly #commit: StatementSync;
  readonly #rollback: StatementSync;
  readonly #bound: Ceiling;
  #disk = NO_DISK_LIMITS;
  #limit = MOST_PAGES;
  #boundInForce: number | undefined;
  /** How long this connection has waited for another program's write lock. */
  #lockedMs = 0;

  /**
   * True from the start of a COMMIT until it succeeds or is rolled back. A "full" error during a
   * COMMIT comes from the disk, because `max_page_count` is not checked at that point.
   */
  committing = false;

  /** `bound` is `max_bytes` as page counts, or undefined if there is no limit. */
  constructor(
    private readonly database: DatabaseSync,
    bound: Ceiling | undefined,
    private readonly lockTimeoutMs = BUSY_TIMEOUT_MS,
    private readonly waiting: () => void = () => {},
    private readonly lockedOut: Int32Array = new Int32Array(1),
  ) {
    this.#begin = database.prepare("BEGIN IMMEDIATE");
    this.#commit = database.prepare("COMMIT");
    this.#rollback = database.prepare("ROLLBACK");
    this.#bound = bound ?? NO_CEILING;
    this.useReserve(false);
  }

  /** In pages. Undefined if there is no `max_bytes`, or a nearly full disk sets a lower limit. */
  get boundInForce(): number | undefined {
    return this.#boundInForce;
  }

  // Statements of every commit use `get`, because `run` spends microseconds on its result object.
  begin(): void {
    for (;;) {
      const hasWaited = this.#lockedMs > 0;
      try {
        if (hasWaited) Atomics.store(this.lockedOut, 0, 1);
        this.#begin.get();
        this.#lockedMs = 0;
        return;
      } catch (error) {
        if (sqliteCode(error) !== SQLITE_BUSY) throw error;
        this.#lockedMs += BUSY_TIMEOUT_MS;
        if (this.#lockedMs >= this.lockTimeoutMs) throw error;
        if (this.#lockedMs === BUSY_TIMEOUT_MS) this.waiting();
      } finally {
        if (hasWaited) Atomics.store(this.lockedOut, 0, 0);
      }
    }
  }

  commit(): void {
    this.useReserve(false);
    this.committing = true;
    this.#commit.get();
    this.committing = false;
  }

  rollback(): void {
    this.committing = false;
    if (this.database.isTransaction) this.#rollback.run();
    this.useReserve(false);
    // SQLite never sets the limit below the current page count, which the rollback may have
    // lowered.
    if (this.#limit < MOST_PAGES) this.#set(this.#limit);
  }

  /**
   * There are two reserves. `ofBound` allows the last part of `max_bytes`. `ofDisk` allows the disk
   * space that the broker sets aside when the disk is nearly full.
   */
  useReserve(ofBound: boolean, ofDisk: ReserveShare = ofBound ? "all" : "none"): void {
    this.#limitTo(ofBound ? this.#bound.total : this.#bound.publish, ofDisk);
  }

  /** Allows so many pages of the last part of `max_bytes`, and nothing of the disk's reserve. */
  usePartOfReserve(pages: number): void {
    this.#limitTo(Math.min(this.#bound.publish + pages, this.#bound.total), "none");
  }

  /** Allows what the disk and its reserve can hold, whatever `max_bytes` says. */
  ignoreBound(): void {
    this.#limitTo(MOST_PAGES, "all");
  }

  #limitTo(bound: number, ofDisk: ReserveShare): void {
    const disk = this.#disk[ofDisk];
    this.#boundInForce = bound < MOST_PAGES && bound <= disk ? bound : undefined;
    const limit = Math.max(1, Math.min(bound, disk));
    if (limit !== this.#limit) this.#set(limit);
  }

  /** If `limits` is omitted, the disk sets no limit. Call this between transactions. */
  limitByDisk(limits = NO_DISK_LIMITS): void {
    const { none, half, all } = this.#disk;
    if (limits.none === none && limits.half === half && limits.all === all) return;
    this.#disk = limits;
    this.useReserve(false);
  }

  #set(limit: number): void {
    pragma(this.database, `max_page_count=${limit}`);
    this.#limit = limit;
  }
}
