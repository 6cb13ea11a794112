import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { ReserveShare } from "../../database/reserve.ts";
import { sqliteCode } from "../../lock.ts";
import { BUSY_TIMEOUT_MS, SQLITE_BUSY } from "./connection.ts";

/** SQLite's own limit on the number of pages in a database. */
const MOST_PAGES = 0xffff_fffe;

/**
 * The page count at which publishes are refused, and the total page limit. The difference is the
 * reserve.
 */
export interface Ceiling {
  readonly publish: number;
  readonly total: number;
}

const NO_CEILING: Ceiling = { publish: MOST_PAGES, total: MOST_PAGES };

/**
 * The page limit that the free disk space allows, for each share of the disk reserve that a write
 * may use.
 */
type DiskLimits = Readonly<Record<ReserveShare, number>>;

const NO_DISK_LIMITS: DiskLimits = { none: MOST_PAGES, half: MOST_PAGES, all: MOST_PAGES };

/**
 * Runs the write connection's transactions and sets `max_page_count` for each write. That limit is
 * the lower of what `max_bytes` and the free disk space allow. A rollback does not restore it, so
 * both commit and rollback reset it.
 */
export class SqliteTransactions {
  readonly #begin: StatementSync;
  readonly #commit: StatementSync;
  readonly #rollback: StatementSync;
  readonly #bound: Ceiling;
  #disk = NO_DISK_LIMITS;
  /** The prepared `max_page_count` pragmas, keyed by the limit that each one sets. */
  readonly #setters = new Map<number, StatementSync>();
  #limit = MOST_PAGES;
  #boundInForce: number | undefined;
  /** How long another program has held the write lock without a break. */
  #lockedMs = 0;

  /** True from the start of a commit until it succeeds or is rolled back. A commit meets no limit on pages. */
  committing = false;

  /** @param bound the page limits that result from `max_bytes`, or undefined if it is not set */
  constructor(
    private readonly database: DatabaseSync,
    bound: Ceiling | undefined,
    private readonly lockTimeoutMs = BUSY_TIMEOUT_MS,
    private readonly waiting: () => void = () => {},
  ) {
    this.#begin = database.prepare("BEGIN IMMEDIATE");
    this.#commit = database.prepare("COMMIT");
    this.#rollback = database.prepare("ROLLBACK");
    this.#bound = bound ?? NO_CEILING;
    this.useReserve(false);
  }

  /** The current page limit if it comes from `max_bytes`, or else undefined. */
  get boundInForce(): number | undefined {
    return this.#boundInForce;
  }

  begin(): void {
    for (;;) {
      try {
        this.#begin.run();
        this.#lockedMs = 0;
        return;
      } catch (error) {
        if (sqliteCode(error) !== SQLITE_BUSY) throw error;
        this.#lockedMs += BUSY_TIMEOUT_MS;
        if (this.#lockedMs >= this.lockTimeoutMs) throw error;
        if (this.#lockedMs === BUSY_TIMEOUT_MS) this.waiting();
      }
    }
  }

  commit(): void {
    this.useReserve(false);
    this.committing = true;
    this.#commit.run();
    this.committing = false;
  }

  /**
   * Rolls back a failed transaction, unless SQLite has already done so, and resets the page limit.
   */
  rollback(): void {
    this.committing = false;
    if (this.database.isTransaction) this.#rollback.run();
    this.useReserve(false);
    // SQLite never sets the limit below the current page count, which the rollback may have
    // lowered.
    if (this.#limit < MOST_PAGES) this.#set(this.#limit);
  }

  /**
   * Sets whether the next write may use the reserve of `max_bytes`, and how much of the disk
   * reserve it may use.
   */
  useReserve(ofBound: boolean, ofDisk: ReserveShare = ofBound ? "all" : "none"): void {
    const bound = ofBound ? this.#bound.total : this.#bound.publish;
    const disk = this.#disk[ofDisk];
    this.#boundInForce = bound < MOST_PAGES && bound <= disk ? bound : undefined;
    const limit = Math.max(1, Math.min(bound, disk));
    if (limit !== this.#limit) this.#set(limit);
  }

  /**
   * Sets the page limits that the free disk space allows, or lifts them if `limits` is undefined.
   * Call it between transactions.
   */
  limitByDisk(limits = NO_DISK_LIMITS): void {
    const { none, half, all } = this.#disk;
    if (limits.none === none && limits.half === half && limits.all === all) return;
    this.#disk = limits;
    this.#setters.clear();
    this.useReserve(false);
  }

  #set(limit: number): void {
    let setter = this.#setters.get(limit);
    if (setter === undefined) {
      this.#setters.set(limit, setter = this.database.prepare(`PRAGMA max_page_count=${limit}`));
    }
    setter.get();
    this.#limit = limit;
  }
}
