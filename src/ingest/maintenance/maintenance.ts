/** Background work on ingest tables: building indexes, updating rollups and deleting rows. */
import type { Context } from "../../broker/context.ts";
import type { IngestConfiguration } from "../../config/configuration.ts";
import { indexesOf } from "../../config/ingest/table.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import { retryDelay } from "../../platform/async/retry.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { Serial } from "../../platform/async/serial.ts";
import type { ClockStep } from "../../platform/time/stepping_clock.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { type Provider, StorageFailure } from "../../storage/contract.ts";
import type { IngestStore, RowChoice } from "../../storage/contract/ingest.ts";
import { expireImported, pruneExpired, unlessFull } from "./expired_imports.ts";
import { hadImportsAtStart, oldestImported } from "./imported.ts";
import { expiredOf, forgetPasses, isUndo, type KeptSpan, spansOf } from "./undo.ts";
import { removeChosen } from "./removal.ts";
import { IdleTables } from "../rollups/idle_tables.ts";
import { RepairBudget } from "../rollups/repair_budget.ts";
import { KeptRollup } from "../rollups/rollup.ts";
import type { WaitingRows } from "../../broker/publishing/waiting_rows.ts";
import { UndatedRetention } from "../../broker/undated.ts";

const ROLLUP_EVERY_MS = 2_000;

/**
 * The maximum number of periodic updates of a rollup that may be skipped in a row. An update is
 * skipped while a query reads the rollup, because a waiting update would block new queries.
 */
const MOST_TURNS_PASSED = 15;

/**
 * How often a rollup is tried before a clock step moves the rows without it. All retention waits
 * meanwhile, and only retention may be able to end the failure.
 */
const REWIND_ATTEMPTS = 30;

/** How long queries wait after a start for a rollup to get the rows that an older broker left out. */
const START_WAIT_MS = 3_000;

/** Stands for the error of a rollup that cannot be updated before a new column has its values. */
const WAITS = Symbol("waits for a column");

/** How long a stop waits for the rollups of rows that have waited. The next start does the rest. */
const FINISH_MS = 2_000;

const RETRY_MS = 30_000;
const PROGRESS_EVERY_MS = 5_000;

export class IngestMaintenance {
  /** Indexed by the table's position in the configuration. */
  readonly rollups: (readonly KeptRollup[])[] = [];
  readonly #serials: Serial[] = [];
  /** Runs index builds one at a time. Both the start and a reload can begin a build. */
  readonly #building = new Serial();
  /** Keeps imported rows from expiring during a deletion. Unlike `#serials`, no step holds it. */
  readonly #deleting: Serial[] = [];
  readonly #timers = new Set<Timer>();
  /** The tables whose rollups are updated periodically. */
  readonly #started = new Set<number>();
  readonly #idle: IdleTables;
  readonly #repairBudget = new RepairBudget();
  #stopped = false;

  constructor(
    configuration: IngestConfiguration,
    private readonly provider: Provider,
    private readonly store: IngestStore,
    private readonly context: Context,
    private readonly waiting: WaitingRows,
    private readonly temporaryFolder?: string,
  ) {
    this.#idle = new IdleTables(store);
    this.adopt(configuration);
  }

  /**
   * Creates the new rollups, and updates the others' filters, values and retention periods. New tables
   * must come after the existing ones. Call `start` afterwards.
   */
  adopt({ tables, routes }: IngestConfiguration): void {
    const byTable = Map.groupBy(routes, ({ table }) => table);
    for (const [i, table] of tables.entries()) {
      const filters = (byTable.get(table.name) ?? []).map(({ filter }) => filter);
      this.#idle.touch(i);
      this.#deleting[i] ??= new Serial();
      const serial = this.#serials[i] ??= new Serial();
      this.rollups[i] = (table.rollups ?? []).map((rollup) => {
        const kept = this.rollups[i]?.find((each) => each.rollup.name === rollup.name);
        if (kept === undefined) {
          return new KeptRollup(rollup, table, filters, this.store, this.temporaryFolder);
        }
        kept.filters = filters;
        void serial.run(() => kept.adopt(rollup, table));
        return kept;
      });
    }
  }

  start(): void {
    if (this.store.unfilled || this.store.tables.some((table) => indexesOf(table).length > 0)) {
      void this.#building.run(() => this.#buildIndexes());
    }
    for (const [table, rollups] of this.rollups.entries()) {
      if (this.#started.has(table) || rollups.length === 0) continue;
      if (this.#started.size === 0) this.#after(ROLLUP_EVERY_MS, () => this.#watchIdle());
      this.#started.add(table);
      const ready = new Promise<void>((resolve) => {
        this.#after(START_WAIT_MS, resolve);
        void this.#serials[table].run(async () => {
          for (const kept of rollups) await this.#placeEarlyRows(kept);
          resolve();
        });
      });
      for (const kept of rollups) kept.ready = ready;
      void this.#keepRollups(table, 0);
    }
  }

  /** New rows are counted even if this fails. The next start tries it again. */
  async #placeEarlyRows(kept: KeptRollup): Promise<void> {
    await this.#attempt(
      `early times in rollup ${kept.rollup.name}`,
      () => kept.placeEarlyRows(this.provider),
    );
  }

  /** Commits the rows that wait, and gives their rollups a moment to count them. */
  async finish(): Promise<void> {
    const tables = [...this.#started].filter((table) => this.waiting.endOf(table));
    await this.waiting.commit();
    await endsWithin(Promise.all(tables.map((table) => this.#rollUp(table))), FINISH_MS);
  }

  stop(): void {
    this.#stopped = true;
    for (const timer of this.#timers) timer.cancel();
  }

  /**
   * Brings a table's rollups up to date before its expired rows are deleted. Returns true if the
   * rows may be deleted. A failed update blocks the deletion. The exception is a failure due to
   * full storage, because the deletion frees space.
   */
  async mayTrim(table: number): Promise<boolean> {
    await this.waiting.commit(table);
    return await this.mayTrimOld(table);
  }

  /** Like `mayTrim`, for rows that are far older than any that wait for their commit. */
  async mayTrimOld(table: number): Promise<boolean> {
    return (await this.#rollUp(table)).every((error) =>
      error instanceof StorageFailure && error.kind === "full"
    );
  }

  /**
   * The table's rollups are corrected first, because the correction needs to read the rows.
   * @return the number of deleted rows (`rows`), and of rollup rows that were changed or deleted
   *   (`figures`). For an undo of imports, `kept` has the buckets that had to stay.
   */
  erase(table: number, choice: RowChoice) {
    return this.#serials[table].run(() =>
      this.#deleting[table].run(() => this.#erase(table, choice))
    );
  }

  async #erase(table: number, choice: RowChoice) {
    const { provider } = this;
    const { name } = this.store.tables[table];
    await this.waiting.commit(table);
    let figures = 0;
    let kept: KeptSpan[] = [];
    for (const rollup of this.rollups[table]) {
      const expired = isUndo(choice) ? await expiredOf(provider, rollup, choice) : undefined;
      const { changed, settled, mixed } = await rollup.forget(choice, expired);
      figures += changed;
      if (expired) kept = kept.concat(spansOf(rollup, mixed));
      if (hadImportsAtStart(provider)) {
        await pruneExpired(provider, rollup, settled).catch(unlessFull);
      }
    }
    const rows = await removeChosen(this.store, { ...choice, table: name, time: "_received_at" });
    if (isUndo(choice)) await forgetPasses(provider, name, choice);
    return { rows, figures, kept };
  }

  /** Returns the number of deleted rows. Retention deletes the others, and those that this leaves. */
  async expireImported(table: number, before: number): Promise<number> {
    const rollups = this.rollups[table];
    if (rollups.length === 0 || !hadImportsAtStart(this.provider)) return 0;
    if (await oldestImported(this.provider, rollups[0].table.name) >= before) return 0;
    const expire = () => expireImported(this.provider, rollups, before).catch(unlessFull);
    return await this.#deleting[table].run(expire) ?? 0;
  }

  /**
   * Keeps the rollups in line with the rows that a clock step moves.
   * @param moved resolves when storage has moved the rows
   * @return `ready` resolves when storage may move the rows, and `done` when the rollups have
   *   counted them again. Neither rejects.
   */
  followStep(
    step: ClockStep,
    moved: Promise<void>,
  ): { ready: Promise<unknown>; done: Promise<unknown> } {
    const from = toMilliseconds(step.rowsFrom ?? step.from);
    const rewound = this.rollups.map((rollups, table) =>
      new Promise<void>((ready) =>
        void this.#serials[table].run(async () => {
          for (const kept of rollups) await this.#rewind(kept, from);
          ready();
          await moved;
        })
      )
    );
    // Retention waits for `done`, so it deletes no row that is out of its rollups.
    const counted = this.rollups.map((_, table) => this.#rollUp(table));
    return { ready: Promise.all(rewound), done: Promise.all(counted) };
  }

  async #rewind(kept: KeptRollup, from: number): Promise<void> {
    for (let left = REWIND_ATTEMPTS; left > 0; left--) {
      const error = await this.#attempt(`rollup ${kept.rollup.name}`, () => kept.rewind(from));
      if (error === undefined || this.#stopped) return;
      await retryDelay(this.context.timers);
    }
  }

  async #keepRollups(table: number, passed: number): Promise<void> {
    // Whoever has just added a rollup looks for its first figures, so these do not wait.
    const isNew = this.rollups[table].some(({ isNew }) => isNew);
    const wait = isNew ? undefined : this.waiting.endOf(table);
    if (wait !== undefined) await wait;
    if (this.#stopped) return;
    const passes = wait === undefined && passed < MOST_TURNS_PASSED &&
      this.rollups[table].some(({ isRead }) => isRead);
    const well = passes || (await this.#rollUp(table)).every((error) => error === WAITS);
    if (passes) this.#after(ROLLUP_EVERY_MS, () => this.#keepRollups(table, passed + 1));
    else if (well) this.#idle.add(table);
    else this.#after(RETRY_MS, () => this.#keepRollups(table, 0));
  }

  async #watchIdle(): Promise<void> {
    const { clock } = this.context;
    const now = toMilliseconds(clock.wall());
    const isDue = (table: number) =>
      this.waiting.endOf(table) !== undefined ||
      this.rollups[table].some((kept) =>
        kept.isDue(now) || kept.repairs.isDue(clock.monotonic(), this.#repairBudget)
      );
    const changed = await this.#idle.takeChanged(isDue);
    for (const table of this.#stopped ? [] : changed) void this.#keepRollups(table, 0);
    this.#after(ROLLUP_EVERY_MS, () => this.#watchIdle());
  }

  /** Returns the errors of the rollups that failed. */
  #rollUp(table: number): Promise<unknown[]> {
    return this.#serials[table].run(async () => {
      const errors = [];
      // One at a time, because several long fills at once would delay publishes.
      for (const kept of this.rollups[table]) {
        const update = () => this.#attempt(`rollup ${kept.rollup.name}`, () => this.#catchUp(kept));
        errors.push(kept.waitsForColumn ? WAITS : await update());
      }
      if (errors.some((error) => error !== undefined)) this.#idle.touch(table);
      return errors.filter((error) => error !== undefined);
    });
  }

  async #catchUp(kept: KeptRollup): Promise<void> {
    const { clock, log } = this.context;
    const { name } = kept.rollup;
    const undated = new UndatedRetention(this.provider, this.context);
    const removed = await kept.trim(toMilliseconds(clock.wall()), undated);
    if (removed > 0) log.info("retention removed rows", { table: name, removed });
    await this.#placeEarlyRows(kept);
    const isDue = this.#everyWhile();
    let said = false;
    await kept.catchUp((rows) => {
      if (!isDue()) return;
      said = true;
      log.info("filling a rollup", { table: name, rows });
    });
    if (said) log.info("a rollup is filled", { table: name });
    // All rows are counted even if this fails, so retention need not wait for it.
    const repair = () =>
      kept.repairMeans(this.provider, clock, this.#repairBudget).catch(unlessFull);
    await this.#attempt(`means in rollup ${name}`, repair);
  }

  async #buildIndexes(): Promise<void> {
    const { log } = this.context;
    const error = await this.#attempt("indexes", async () => {
      const isDue = this.#everyWhile();
      let begun = "";
      let built = "";
      while (!this.#stopped) {
        const progress = await this.store.buildIndexes();
        if (progress === undefined) return;
        const { table, index, done } = progress;
        if (index === built) continue;
        if (done === 1) {
          built = index;
          log.info("an index is built", { table, index });
        } else if (index !== begun || isDue()) {
          begun = index;
          log.info("building an index", { table, index, percent: Math.floor(done * 100) });
        }
      }
    });
    if (error !== undefined) this.#after(RETRY_MS, () => this.#buildIndexes());
  }

  /** Logs and returns the error that `run` throws. Returns undefined on success. */
  async #attempt(work: string, run: () => Promise<void>): Promise<unknown> {
    try {
      await run();
      return undefined;
    } catch (error) {
      // During shutdown the provider refuses running work, which needs no log line.
      if (!this.#stopped) {
        this.context.log.error("work on an ingest table failed and is tried again", {
          work,
          error: errorText(error),
        });
      }
      return error;
    }
  }

  #everyWhile(): () => boolean {
    const { clock } = this.context;
    let last = clock.monotonic();
    return () => {
      if (clock.monotonic() - last < PROGRESS_EVERY_MS) return false;
      last = clock.monotonic();
      return true;
    };
  }

  #after(ms: number, run: () => void): void {
    if (this.#stopped) return;
    const timer = this.context.timers.after(ms, () => {
      this.#timers.delete(timer);
      run();
    });
    this.#timers.add(timer);
  }
}
