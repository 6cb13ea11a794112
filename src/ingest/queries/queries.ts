/** Runs queries on ingest tables, and adds the notes. `answers/` computes each kind of answer. */
import { Buckets, EARLIEST } from "../../platform/time/buckets.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import type { IngestStore } from "../../storage/contract/ingest.ts";
import { FIRST_VALID_TIME, MOST_AHEAD_MS } from "../../storage/tables/times.ts";
import type { WillNotes } from "../facts/wills.ts";
import type { KeptRollup } from "../rollups/rollup.ts";
import type { TableCounts } from "../table_counts.ts";
import { answerFigures } from "./answers/figures_answer.ts";
import { Inquiry } from "./answers/inquiry.ts";
import { answerLast } from "./answers/last_answer.ts";
import { answerChanges, answerReadings } from "./answers/readings_answer.ts";
import { noteOnGuesses } from "./counters/kinds.ts";
import { assuming, notesOnRetention } from "./gaps.ts";
import type { QueryResult, TableQuery } from "./query.ts";
import type { HeldPoints } from "./result_memory.ts";
import { mayLackUndatedRows, NOTE_ON_UNSET_CLOCK } from "./unset_clocks.ts";

export class TableQueries {
  /** The retention period of each table, or undefined for a table that keeps all rows. */
  retentionPeriodsMs: readonly (number | undefined)[] = [];
  yieldedBefore = (_table: string): number | undefined => undefined;
  oldestImported = (_table: string) => Promise.resolve(Infinity);
  undatedDeletedBefore = (_table: string) => Promise.resolve(-Infinity);
  undatedWitnesses = (_query: TableQuery) => Promise.resolve<readonly number[]>([]);
  wills: WillNotes | undefined;
  readonly #held: HeldPoints = { points: 0 };

  /** @param folder the folder for temporary files, or undefined for the system's temporary folder */
  constructor(
    private readonly store: IngestStore,
    private readonly rollups: readonly (readonly KeptRollup[])[],
    private readonly clock: Pick<Clock, "monotonic" | "wall">,
    readonly folder: string | undefined,
    private readonly counts: readonly Pick<TableCounts, "earlyTimes">[] = [],
  ) {}

  /**
   * Runs a query and returns its result, which the caller must dispose. All results share one
   * memory limit.
   * @param progress is called whenever a large query has finished another part of its work
   * @throws QueryLimitExceeded, StorageFailure, TemporaryFileFailure
   */
  async ask(query: TableQuery, progress: () => void): Promise<QueryResult> {
    const { store } = this;
    const { kind, every, table, time, zone, from = EARLIEST } = query;
    const early = this.counts[table]?.earlyTimes.mayHave(store, store.tables[table], time) ?? true;
    const now = toMilliseconds(this.clock.wall());
    const cutoff = Math.max(
      this.yieldedBefore(store.tables[table].name) ?? EARLIEST,
      now - (this.retentionPeriodsMs[table] ?? Infinity),
      EARLIEST,
    );
    const inquiry = new Inquiry(
      query,
      store,
      early,
      cutoff,
      this.clock,
      this.#held,
      this.folder,
      progress,
    );
    try {
      const mayLack = now >= FIRST_VALID_TIME && mayLackUndatedRows(query);
      const witnesses = mayLack ? await this.undatedWitnesses(query) : [];
      if (kind === "last") {
        return await answerLast(inquiry, now + MOST_AHEAD_MS, witnesses, this.wills);
      }
      const onClocks = await inquiry.lacksUndatedRows(witnesses) ? [NOTE_ON_UNSET_CLOCK] : [];
      const result = kind === "changes"
        ? await answerChanges(inquiry, this.wills)
        : every === undefined
        ? await answerReadings(inquiry)
        : await answerFigures(inquiry, new Buckets(every, zone), this.rollups[table]);
      const { name } = this.store.tables[table];
      const onRetention = await notesOnRetention(
        this.store,
        name,
        inquiry.rowsFrom,
        cutoff,
        this.oldestImported,
      );
      const guesses = noteOnGuesses(inquiry.guesses);
      const { estimate = [] } = result.notesOn ?? {};
      const notesOn = {
        ...result.notesOn,
        increase: result.notes ?? [],
        guesses,
        retention: onRetention,
      };
      if (result.source !== name && from < cutoff && onClocks.length === 0) {
        const deleted = await this.undatedDeletedBefore(name).catch(assuming(cutoff));
        if (from < deleted) onClocks.push(NOTE_ON_UNSET_CLOCK);
      }
      return {
        ...result,
        notesOn,
        notes: [...result.notes ?? [], ...guesses, ...estimate, ...onRetention, ...onClocks],
      };
    } catch (error) {
      inquiry.discard();
      throw error;
    }
  }
}
