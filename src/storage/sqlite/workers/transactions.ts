import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { ReserveShare } from "../../database/reserve.ts";
import { sqliteCode } from "../../lock.ts";
import { BUSY_TIMEOUT_MS, SQLITE_BUSY } from "./connection.ts";

/** SQLite's own limit on the pages of a file. */
const MOST_PAGES = 0xffff_fffe;

/** The pages at which publishes stop, and the pages in all. The reserve lies between them. */
export interface Ceiling {
  readonly publish: number;
  readonly total: number;
}

const NO_CEILING: Ceiling = { publish: MOST_PAGES, total: MOST_PAGES };

/** The most pages that the disk allows, by the share of its reserve that a write may use. */
type DiskLimits = Readonly<Record<ReserveShare, number>>;

const NO_DISK_LIMITS: DiskLimits = { none: MOST_PAGES, half: MOST_PAGES, all: MOST_PAGES };

/**
 * Transactions of the write connection, and the limit on pages that moves inside them. The limit is the
 * lower of what `max_bytes` and the disk allow. It outlives a rollback, so both ends of a transaction put it back.
 */
export class SqliteTransactions {
  readonly #begin: StatementSync;
  readonly #commit: StatementSync;
  readonly #rollback: StatementSync;
  readonly #bound: Ceiling;
  #disk = NO_DISK_LIMITS;
  /** The statements that set each limit in use. */
  readonly #setters = new Map<number, StatementSync>();
  #limit = MOST_PAGES;
  #boundInForce: number | undefined;
  /** How long another program has held the write lock without a break. */
  #lockedMs = 0;

  /** True from the start of a commit until it succeeds or is rolled back. A commit meets no limit on pages. */
  committing = false;

  /** @param bound what `max_bytes` comes to; undefined without one */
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

  /** The limit on pages that is in force, if it comes from `max_bytes`. */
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

  /** Ends a failed transaction, where SQLite has not done so already. */
  rollback(): void {
    this.committing = false;
    if (this.database.isTransaction) this.#rollback.run();
    this.useReserve(false);
    // SQLite sets no limit below the pages of the moment, and those may have been rolled back.
    if (this.#limit < MOST_PAGES) this.#set(this.#limit);
  }

  /** Sets whether what runs next may grow the file into the reserve of `max_bytes`, and that of the disk. */
  useReserve(ofBound: boolean, ofDisk: ReserveShare = ofBound ? "all" : "none"): void {
    const bound = ofBound ? this.#bound.total : this.#bound.publish;
    const disk = this.#disk[ofDisk];
    this.#boundInForce = bound < MOST_PAGES && bound <= disk ? bound : undefined;
    const limit = Math.max(1, Math.min(bound, disk));
    if (limit !== this.#limit) this.#set(limit);
  }

  /** Sets what the free space allows, between transactions. Undefined lifts the limit. */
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
