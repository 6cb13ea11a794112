/** Keeps a table's `UndatedSpans` across restarts, and adds what cheap reads show of other rows. */
import type { Context } from "../../broker/context.ts";
import { columnsOf, indexesOf, type IngestTable } from "../../config/ingest/table.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import type { IngestScan, IngestStore } from "../../storage/contract/ingest.ts";
import { UNDATED_ROW_NOTES } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { UNDATED_SPANS } from "../../storage/notes/table_kinds.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import type { UndatedSpans } from "./undated_spans.ts";

/** A device that never has a clock changes the spans with each reading. */
const SAVE_EVERY_MS = 600_000;

/** The newest rows may be missing from the note, after a kill, an import or an upgrade. */
const RECENT_ROWS = 5_000;

/** A search by an index ends after so many batches, each of which is a few milliseconds of work. */
const MOST_BATCHES = 10;

export class UndatedRows {
  readonly #looks = new Map<string, Promise<void>>();
  #restored: Promise<void> | undefined;
  #isUnsaved = false;
  /** Set for `SAVE_EVERY_MS` after a save has begun. */
  #pause: Timer | undefined;
  #saving: Promise<void> | undefined;

  constructor(
    private readonly spans: UndatedSpans,
    private readonly table: () => IngestTable,
    private readonly store: IngestStore,
    private readonly provider: Provider,
    private readonly context: Pick<Context, "log" | "timers">,
  ) {
    spans.changed = () => {
      this.#isUnsaved = true;
      if (this.#pause === undefined) this.#saveAndPause();
    };
  }

  /**
   * Returns the result of `UndatedSpans.witnesses`, with the stored rows included.
   * @throws StorageFailure
   */
  async witnesses(column: string, from: number, to: number): Promise<number[]> {
    // Full storage may refuse to open the notes, and the query must still get its answer.
    await this.#restore().catch((error) => this.#failed(error));
    for (const each of new Set(["_received_at", column])) await this.#lookOnce(each);
    return this.spans.witnesses(column, from, to);
  }

  /** Call it when a clock step has moved the newest rows. */
  lookAgain(): void {
    this.#looks.clear();
  }

  /** Stores what has changed since the last save. Never rejects. */
  async flush(): Promise<void> {
    await this.#saving;
    if (this.#isUnsaved) await this.#save();
  }

  stop(): void {
    this.spans.changed = () => {};
    this.#pause?.cancel();
  }

  #saveAndPause(): void {
    this.#pause = this.context.timers.after(SAVE_EVERY_MS, () => {
      this.#pause = undefined;
      if (this.#isUnsaved) this.#saveAndPause();
    });
    this.#saving = this.#save();
  }

  async #save(): Promise<void> {
    try {
      await this.#restore();
      const notes = await this.#notes();
      this.#isUnsaved = false;
      await notes.write(this.#key, this.spans.stored);
    } catch (error) {
      this.#isUnsaved = true;
      this.#failed(error);
    }
  }

  #restore(): Promise<void> {
    return this.#restored ??= this.#readNote().catch((error) => {
      this.#restored = undefined;
      throw error;
    });
  }

  async #readNote(): Promise<void> {
    // A query creates no store.
    if (!this.provider.unopened?.includes(UNDATED_ROW_NOTES)) return;
    const stored = await (await this.#notes()).read(this.#key);
    if (stored !== undefined) this.spans.restore(stored);
  }

  #notes() {
    return NoteStore.open(this.provider, UNDATED_SPANS);
  }

  get #key(): string {
    return this.table().name.toLowerCase();
  }

  #failed(error: unknown): void {
    this.context.log.warn("cannot keep track of the rows from unset clocks", {
      table: this.table().name,
      error: errorText(error),
    });
  }

  #lookOnce(column: string): Promise<void> {
    if (!this.#looks.has(column)) {
      const look = this.#look(column);
      this.#looks.set(column, look);
      look.catch(() => this.#looks.delete(column));
    }
    return this.#looks.get(column)!;
  }

  async #look(column: string): Promise<void> {
    const table = this.table();
    this.spans.watch(column);
    const rows = { ...EVERY_ROW, table: table.name, columns: ["_topic", "_received_at"] };
    const keys = keysBefore(table, column);
    if (keys !== undefined) {
      const newestBy = keys.length > 0 ? keys : undefined;
      const indexed = { ...rows, time: column, to: FIRST_VALID_TIME, newestBy };
      const found = await this.#add(column, indexed, MOST_BATCHES);
      if (found === "none") return;
    }
    const [lastId] = await this.store.lastIds([table.name]);
    const conditions = [{ column, is: "<", value: FIRST_VALID_TIME } as const];
    await this.#add(column, { ...rows, time: "_id", from: lastId - RECENT_ROWS, conditions });
  }

  /** Returns "none" if the scan has ended without a row. */
  async #add(column: string, scan: IngestScan, batches = Infinity): Promise<"none" | "some"> {
    let count = 0;
    for await (const rows of this.store.scan(scan)) {
      for (const [, , topic, at] of rows) this.spans.arrived(column, `${topic}`, Number(at));
      count += rows.length;
      if (--batches === 0) return "some";
    }
    return count === 0 ? "none" : "some";
  }
}

/** Returns the columns before `time` in an index that orders each device's rows by it, if any does. */
function keysBefore(table: IngestTable, time: string): readonly string[] | undefined {
  if (time === "_received_at") return [];
  const texts = columnsOf(table).filter(({ type }) => type === "TEXT").map(({ name }) => name);
  return indexesOf(table).filter(({ columns }) => columns.includes(time))
    .map(({ columns }) => columns.slice(0, columns.indexOf(time)))
    .find((keys) => keys.every((key) => key === "_topic" || texts.includes(key)));
}
