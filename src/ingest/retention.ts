import type { Context } from "../broker/context.ts";
import type { IngestTableConfiguration } from "../config/configuration.ts";
import { toMilliseconds, withoutStep } from "../platform/clock.ts";
import { errorText } from "../platform/log.ts";
import type { Timer } from "../platform/timers.ts";
import type { IngestStore } from "../storage/ingest.ts";

/** The shortest time between two sweeps, as for channels. */
const SHORTEST_SWEEP_MS = 1_000;

interface SweptTable {
  readonly name: string;
  /** Its place in the store. */
  readonly table: number;
  readonly periodMs: number;
}

/** Deletes rows older than their table's `retention_period`, by the time they were received. */
export class IngestRetention {
  readonly #swept: readonly SweptTable[];
  readonly #everyMs: number;
  readonly #startedAt: number;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(
    tables: readonly Pick<IngestTableConfiguration, "name" | "retentionPeriodMs">[],
    private readonly store: IngestStore,
    private readonly context: Context,
    /** Awaited first, so that no row goes before it is in the figures of its rollups. False: the rows stay. */
    private readonly mayTrim: (table: number) => Promise<boolean>,
  ) {
    this.#swept = tables.flatMap(({ name, retentionPeriodMs: periodMs }, table) =>
      periodMs === undefined ? [] : [{ name, table, periodMs }]
    );
    this.#startedAt = context.clock.monotonic();
    const shortest = Math.min(...this.#swept.map(({ periodMs }) => periodMs));
    this.#everyMs = Math.max(SHORTEST_SWEEP_MS, Math.floor(shortest / 10));
  }

  /** The first sweep runs beside what is published: after a shorter period it may take minutes. */
  start(): void {
    if (this.#swept.length > 0) void this.#begin();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #arm(): void {
    if (this.#stopped) return;
    this.#timer = this.context.timers.after(this.#everyMs, () => this.#begin());
  }

  async #begin(): Promise<void> {
    const due: SweptTable[] = [];
    const began = this.context.clock.monotonic();
    for (const each of this.#swept) if (await this.mayTrim(each.table)) due.push(each);
    await withoutStep(this.context.clock, () => this.#sweep(due, began)).finally(() => this.#arm());
  }

  async #sweep(due: readonly SweptTable[], began: number): Promise<void> {
    const now = toMilliseconds(this.context.clock.wall());
    const runMs = this.context.clock.monotonic() - this.#startedAt;
    // Rows that came while the rollups were working may not be counted yet, however old they are by now.
    const counted = now - Math.ceil(this.context.clock.monotonic() - began);
    for (const each of due) {
      const before = Math.min(now - each.periodMs, counted);
      // A row from the future is at least as old as this run.
      await this.#trim(each, before, runMs > each.periodMs ? now : undefined);
    }
  }

  /** One that fails is said, and runs again at its next turn. */
  async #trim(
    { name, table }: SweptTable,
    before: number,
    after: number | undefined,
  ): Promise<void> {
    let removed = 0;
    try {
      while (!this.#stopped) {
        const some = await this.store.trim(table, before, after);
        removed += some;
        if (some === 0) break;
      }
    } catch (error) {
      // A provider that closes under a sweep refuses it.
      if (this.#stopped) return;
      this.context.log.error("an ingest table could not be swept; it is again at its next turn", {
        table: name,
        error: errorText(error),
      });
    }
    if (removed > 0) this.context.log.info("retention removed rows", { table: name, removed });
  }
}
