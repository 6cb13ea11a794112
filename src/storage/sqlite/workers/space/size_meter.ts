import type { DatabaseSync } from "node:sqlite";
import type { Sizes } from "../../../database/requests/messages.ts";
import { repeatingFailedRead } from "../../errors/damage.ts";
import { mayPass } from "../../errors/result_codes.ts";
import { pragma, pragmaNumber } from "../connection/connection.ts";

const TRANSACTIONS_PER_MEASURE = 16;

/**
 * A database with `max_bytes` is also measured after this many published bytes. The broker uses the
 * size to decide whether storage is full, so the size must be recent.
 */
const BYTES_PER_MEASURE = 32 * 1024;

/** Measures the database and its log, and decides after which transactions that is needed. */
export class SizeMeter {
  #untilMeasure = 0;
  #unmeasuredBytes = 0;
  /** A number that rises when pages are freed. */
  #freed = 0;
  #mayShrink: boolean | undefined;

  /** @param bounded whether the database has `max_bytes` */
  constructor(private readonly database: DatabaseSync, private readonly bounded: boolean) {}

  makeDue(): void {
    this.#untilMeasure = 0;
  }

  /** Call it after each transaction. */
  ifDue(publishedBytes = 0): Sizes | undefined {
    if (this.bounded) this.#unmeasuredBytes += publishedBytes;
    const isDue = --this.#untilMeasure <= 0 || this.#unmeasuredBytes >= BYTES_PER_MEASURE;
    try {
      // The broker must learn at once about freed space, because no further write may follow.
      const hasFreed = this.bounded && repeatingFailedRead(() => this.#hasFreedPages());
      if (!isDue && !hasFreed) return undefined;
      this.#unmeasuredBytes = 0;
      this.#untilMeasure = TRANSACTIONS_PER_MEASURE;
      return repeatingFailedRead(() => this.now());
    } catch (error) {
      // The transaction is committed, so it must neither fail nor be repeated.
      if (!mayPass(error)) throw error;
    }
  }

  now(): Sizes {
    return {
      pages: pragmaNumber(this.database, "page_count"),
      freePages: pragmaNumber(this.database, "freelist_count"),
      logFrames: Number(pragma(this.database, "wal_checkpoint(NOOP)").log),
    };
  }

  /** Freed pages go to the free list, or leave the file if an operator has turned on auto_vacuum. */
  #hasFreedPages(): boolean {
    const { database } = this;
    const before = this.#freed;
    this.#mayShrink ??= pragmaNumber(database, "auto_vacuum") !== 0;
    this.#freed = pragmaNumber(database, "freelist_count") -
      (this.#mayShrink ? pragmaNumber(database, "page_count") : 0);
    return this.#freed > before;
  }
}
