import { isDeepStrictEqual } from "node:util";
import type { Context } from "../../broker/context.ts";
import type { IngestTableConfiguration } from "../../config/configuration.ts";
import { YIELD_AFTER_MS } from "../../config/unwritten_period.ts";
import { datedFrom, toMilliseconds, withoutStep } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { IMPORTED_ID, type IngestStore } from "../../storage/contract/ingest.ts";
import { EVERY_ROW, removeAll } from "./removal.ts";
import type { UndatedRetention } from "../../broker/undated.ts";

const SHORTEST_SWEEP_MS = 1_000;

/** Is asked between two batches, with the number of rows that are deleted so far. */
export type IsEnough = (removed: number) => boolean;

interface RetainedTable extends Pick<IngestTableConfiguration, "name" | "retentionPeriodMs"> {
  /** How long the table's rows may wait. A sweep commits them, so it comes no more often. */
  readonly waitMs?: number;
}

interface SweptTable {
  readonly name: string;
  /** The index among the store's tables. */
  readonly table: number;
  readonly periodMs: number;
  readonly everyMs: number;
}

/**
 * Periodically deletes the rows of ingest tables that were received longer ago than the table's
 * `retention_period`.
 */
export class IngestRetention {
  readonly #swept: readonly SweptTable[];
  readonly #everyMs: number;
  readonly #startedAt: number;
  #timer: Timer | undefined;
  /** The tables whose last sweep is still running or has failed. */
  readonly #unswept = new Set<SweptTable>();
  #dueAt = Infinity;
  #stopped = false;

  constructor(
    private readonly tables: readonly RetainedTable[],
    private readonly store: IngestStore,
    private readonly context: Context,
    /** Adds a table's rows to its rollups. If it returns false, no rows are deleted this time. */
    private readonly mayTrim: (table: number) => Promise<boolean>,
    private readonly undated: UndatedRetention,
    private readonly expireImported?: (table: number, before: number) => Promise<number>,
    /** Deletes what was noted beside the rows that are gone. */
    private readonly forgetNotes?: (table: number, before: number) => Promise<void>,
  ) {
    this.#swept = tables.flatMap(({ name, retentionPeriodMs: periodMs, waitMs = 0 }, table) =>
      periodMs === undefined
        ? []
        : [{ name, table, periodMs, everyMs: Math.max(waitMs, Math.floor(periodMs / 10)) }]
    );
    this.#startedAt = context.clock.monotonic();
    const shortest = Math.min(...this.#swept.map(({ everyMs }) => everyMs));
    this.#everyMs = Math.max(SHORTEST_SWEEP_MS, shortest);
  }

  /** Settles when the sweep that `takeOver` has begun is over. */
  firstSweep: Promise<void> = Promise.resolve();

  /** The first run can take minutes if the retention period was shortened. */
  start(): void {
    this.#dueAt = Infinity;
    if (this.#swept.length > 0) void this.#begin(this.#swept);
  }

  /** Replaces the retention from before a reload. An unchanged table waits for its usual turn. */
  takeOver(earlier: IngestRetention): void {
    earlier.stop();
    const unswept = new Set([...earlier.#unswept].map(({ table }) => table));
    // Any change counts, because the sweep is also what makes a rollup fill a new value at once.
    const changed = this.#swept.filter(({ table }) =>
      unswept.has(table) || !isDeepStrictEqual(this.tables[table], earlier.tables[table])
    );
    this.#dueAt = earlier.#dueAt;
    if (this.#swept.length > 0) this.firstSweep = this.#begin(changed);
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #arm(): void {
    if (this.#stopped) return;
    this.#timer?.cancel();
    const now = this.context.clock.monotonic();
    this.#dueAt = Math.min(this.#dueAt, now + this.#everyMs);
    this.#timer = this.context.timers.after(this.#dueAt - now, () => this.start());
  }

  async #begin(tables: readonly SweptTable[]): Promise<void> {
    for (const each of tables) this.#unswept.add(each);
    const due: SweptTable[] = [];
    const began = this.context.clock.monotonic();
    for (const each of tables) if (await this.mayTrim(each.table)) due.push(each);
    await withoutStep(this.context.clock, () => this.#sweep(due, began)).finally(() => this.#arm());
  }

  async #sweep(due: readonly SweptTable[], began: number): Promise<void> {
    const now = toMilliseconds(this.context.clock.wall());
    const runMs = this.context.clock.monotonic() - this.#startedAt;
    // Keep the rows that arrived during the rollup update, even if they have expired. The rollups
    // may not include them yet.
    const counted = now - Math.ceil(this.context.clock.monotonic() - began);
    for (const each of due) {
      const before = Math.min(now - each.periodMs, counted);
      // A row with a future timestamp is at least as old as this process, so delete it once the
      // uptime exceeds the period.
      await this.#trim(each, before, runMs > each.periodMs ? now : undefined);
    }
  }

  /**
   * Sweeps a table once, as if it had this period, and returns the number of deleted rows. The caller
   * has brought its rollups up to date.
   */
  trimOnce(table: number, periodMs: number, isEnough: IsEnough): Promise<number> {
    const { clock } = this.context;
    const now = toMilliseconds(clock.wall());
    const after = clock.monotonic() - this.#startedAt > periodMs ? now : undefined;
    const swept = { name: this.tables[table].name, table, periodMs, everyMs: Infinity };
    return this.#trim(swept, now - periodMs, after, isEnough);
  }

  /**
   * Lets the age of a table's undated rows begin to count, and deletes nothing.
   * @throws StorageFailure
   */
  async markUndated(table: number): Promise<void> {
    const { name } = this.tables[table];
    const to = toMilliseconds(datedFrom(this.context.clock.wall()));
    if (!(await this.store.hasBefore?.(table, to) ?? true)) return;
    let end = 0;
    for await (const rows of this.#rowsBefore(name, to)) {
      for (const [id, , messageId] of rows) {
        if (messageId !== IMPORTED_ID) end = Math.max(end, id + 1);
      }
    }
    if (end > 0) await this.undated.expiredBelow(`table/${name}`, end, YIELD_AFTER_MS);
  }

  #rowsBefore(table: string, to: number) {
    return this.store.scan({
      ...EVERY_ROW,
      table,
      time: "_received_at",
      to,
      columns: ["_message_id"],
    });
  }

  async #trim(
    swept: SweptTable,
    before: number,
    after: number | undefined,
    isEnough: IsEnough = () => false,
  ): Promise<number> {
    const { name, table, periodMs } = swept;
    const dated = Math.min(before, toMilliseconds(datedFrom(this.context.clock.wall())));
    let removed = 0;
    try {
      removed += await this.expireImported?.(table, before) ?? 0;
      while (!this.#stopped && !isEnough(removed)) {
        const some = await this.store.trim(table, before, after, dated);
        removed += some;
        if (some === 0) break;
      }
      const mayHaveUndated = await this.store.hasBefore?.(table, dated) ?? true;
      if (mayHaveUndated && !isEnough(removed)) {
        removed += await this.#trimUndated(name, dated, periodMs);
      }
      if (!this.#stopped) await this.forgetNotes?.(table, before);
      this.#unswept.delete(swept);
    } catch (error) {
      // During shutdown the provider refuses the sweep, which needs no log line.
      if (this.#stopped) return removed;
      this.context.log.error("retention failed on a table; it is tried again", {
        table: name,
        error: errorText(error),
      });
    }
    if (removed > 0) this.context.log.info("retention removed rows", { table: name, removed });
    return removed;
  }

  /** Trims the rows from before `to`. Only the imported ones among them are truly that old. */
  async #trimUndated(table: string, to: number, periodMs: number): Promise<number> {
    const name = `table/${table}`;
    let removed = 0;
    let end = 0;
    let below: number | undefined;
    for await (const rows of this.#rowsBefore(table, to)) {
      const expired: number[] = [];
      for (const [id, , messageId] of rows) {
        if (messageId !== IMPORTED_ID) below ??= await this.undated.expiredBelow(name, 0, periodMs);
        if (messageId === IMPORTED_ID || id < below!) expired.push(id);
        else end = Math.max(end, id + 1);
      }
      if (rows.some(([id, , messageId]) => messageId !== IMPORTED_ID && id < below!)) {
        await this.undated.noteDeleted(table, toMilliseconds(this.context.clock.wall()) - periodMs);
      }
      removed += await removeAll(this.store, table, expired);
    }
    if (end > 0) await this.undated.expiredBelow(name, end, periodMs);
    else if (below !== undefined) await this.undated.forget(name);
    return removed;
  }
}
