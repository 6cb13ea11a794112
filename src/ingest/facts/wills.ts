/**
 * Knows which rows are Wills, and Sparkplug's deaths count as such. A Will's payload was written when
 * its sender connected, so its time says nothing of its place among the other rows.
 *
 * The layout of a table and a row's `doc` are the user's. So the last Will of each topic is a note,
 * which commits with its row and has the same time of receipt. Only a table with a time column
 * needs these notes, because any other is ordered by arrival.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import { adjustForClockStep, type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import type { IngestScan, IngestStore } from "../../storage/ingest.ts";
import { type MessageRecordRow, storeRows } from "../../storage/notes.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { TABLE_WILL } from "../../storage/notes/table_kinds.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { documentOf } from "../../storage/tables/document.ts";
import { EVERY_ROW, ROWS_A_WRITE } from "../maintenance/removal.ts";
import { LONGEST_READ_BYTES } from "../payloads/decoded.ts";
import type { ScanReader } from "../queries/unset_clocks.ts";
import { AfterWills } from "./after_wills.ts";
import { sparkplugSender } from "./sender.ts";

/** Beyond this many topics with a Will in one table, the oldest Will counts as an ordinary row. */
const MOST_TOPICS = 200_000;

/** Each new Will removes up to this many old ones, so that they go faster than they come. */
const REMOVED_AT_ONCE = 2;

const TIMES_A_SCAN = 500;

const BYTES_OF_A_WILL = 250;

/** The id of a Will whose row was deleted, or never stored. */
const NO_ROW = 0;

type WillNote = NoteOf<typeof TABLE_WILL>;

export class KnownWill {
  /** Its row's `_id`, once a query has looked for it. */
  id: number | undefined;

  constructor(
    readonly topic: string,
    readonly note: WillNote,
    private readonly stamp: Nanoseconds,
    /** False until storage has answered. */
    public isSettled: boolean,
  ) {}

  get receivedAt(): number {
    return toMilliseconds(adjustForClockStep(this.stamp));
  }
}

/** These rows become part of the transaction that stores a Will. */
export interface WillWrites {
  readonly rows: readonly MessageRecordRow[];
  settled(): void;
}

/** The Wills of one table, by topic, oldest first. */
export class TableWills extends Map<string, KnownWill> {
  /** Returns the last Will that has ended the session of a topic's sender. */
  ofSender(topic: string): KnownWill | undefined {
    if (this.size === 0) return undefined;
    const [own, ofNode] = sparkplugSender(topic)?.deaths.map((each) => this.get(each)) ?? [];
    if (own === undefined || ofNode === undefined) return own ?? ofNode ?? this.get(topic);
    return own.receivedAt > ofNode.receivedAt ? own : ofNode;
  }
}

export class WillNotes {
  readonly #tables = new Map<string, TableWills>();
  /** Undefined if the store could not be opened. Wills are then known only until the stop. */
  #notes: NoteStore<WillNote> | undefined;
  readonly close = memory.add({
    name: "table_wills",
    measure: (report) => {
      const count = this.#tables.values().reduce((sum, { size }) => sum + size, 0);
      report(count * BYTES_OF_A_WILL, "broker", "tables");
    },
  });

  private constructor(private readonly provider: Provider, private readonly store: IngestStore) {}

  /** A failure is only logged, so that the broker can start even if the disk is full. */
  static async open(provider: Provider, store: IngestStore, log: Log): Promise<WillNotes> {
    const wills = new WillNotes(provider, store);
    try {
      const notes = wills.#notes = await NoteStore.open(provider, TABLE_WILL);
      const stored = await Array.fromAsync(notes.sound("#"));
      for (const { topic: key, timestamp, note } of stored.sort((a, b) => a.offset - b.offset)) {
        const [table, topic] = [key.slice(0, key.indexOf("/")), key.slice(key.indexOf("/") + 1)];
        wills.of(table).set(topic, new KnownWill(topic, note, timestamp, true));
      }
    } catch (error) {
      log.warn("cannot keep track of the Wills in tables", { error: errorText(error) });
    }
    return wills;
  }

  of(table: string): TableWills {
    return this.#tables.getOrInsertComputed(table.toLowerCase(), () => new TableWills());
  }

  /**
   * Takes a Will as it becomes a row.
   * @param periodMs the table's retention period
   */
  add(
    table: IngestTable,
    row: BorrowedMessage,
    isDeath: boolean,
    periodMs = Infinity,
  ): WillWrites {
    const wills = this.of(table.name);
    // The topic may be a slice of a larger text, which the copy does not keep in memory.
    const [topic, stamp] = [structuredClone(row.topic), row.timestamp];
    const note = { isDeath, columns: filledColumns(table, row) };
    const will = new KnownWill(topic, note, stamp, false);
    wills.delete(topic);
    const old = wills.values().take(REMOVED_AT_ONCE).filter((each) =>
      wills.size >= MOST_TOPICS || each.receivedAt < will.receivedAt - periodMs
    );
    const rows = this.#remove(table.name, [...old]);
    wills.set(topic, will);
    if (this.#notes) rows.push(this.#notes.row(keyOf(table.name, topic), note, stamp));
    return { rows, settled: () => void (will.isSettled = true) };
  }

  /**
   * Returns undefined if no Will can change the answer of a scan for last values.
   * @throws StorageFailure
   */
  async appliedTo(
    table: IngestTable,
    scan: IngestScan,
    read: ScanReader,
  ): Promise<AfterWills | undefined> {
    if (scan.time === "_received_at" || this.of(table.name).size === 0) return undefined;
    return new AfterWills(await this.#located(table.name), table, scan, read);
  }

  /**
   * Finds the ids of a table's Wills. Of a topic's rows in one millisecond, the last stands for it.
   * @throws StorageFailure
   */
  async #located(table: string): Promise<TableWills> {
    const wills = this.of(table);
    const unknown = [...wills.values().filter(({ id }) => id === undefined)];
    while (unknown.length > 0) {
      const some = new Map(
        unknown.splice(0, TIMES_A_SCAN).map((will) => {
          return [will.topic, {
            will,
            at: will.receivedAt,
            id: will.isSettled ? NO_ROW : undefined,
          }];
        }),
      );
      const times = new Set(some.values().map(({ at }) => at));
      const among = new Map([["_received_at", [...times]]]);
      const scan = { ...EVERY_ROW, among, table, time: "_received_at", columns: ["_topic"] };
      for await (const rows of this.store.scan(scan)) {
        for (const [id, at, topic] of rows) {
          const found = some.get(topic as string);
          if (found?.at === at) found.id = Math.max(id, found.id ?? NO_ROW);
        }
      }
      for (const { will, id } of some.values()) will.id = id;
    }
    return wills;
  }

  /** Call it when a clock step has moved rows, which a search may have missed meanwhile. */
  lookAgain(): void {
    for (const wills of this.#tables.values()) {
      for (const will of wills.values()) will.id = undefined;
    }
  }

  /**
   * Deletes the notes of the Wills that have no row any more, since they name a device's topic.
   * @throws StorageFailure
   */
  async forgetErased(table: string): Promise<void> {
    const wills = this.of(table);
    for (const will of wills.values()) will.id = undefined;
    const gone = [...(await this.#located(table)).values().filter(({ id }) => id === NO_ROW)];
    while (gone.length > 0) {
      const some = gone.splice(0, ROWS_A_WRITE).filter((will) => wills.get(will.topic) === will);
      const rows = this.#remove(table, some);
      if (rows.length > 0) await storeRows(this.provider, rows);
    }
  }

  #remove(table: string, wills: readonly KnownWill[]): MessageRecordRow[] {
    for (const { topic } of wills) this.of(table).delete(topic);
    return wills.flatMap(({ topic }) => this.#notes?.deletion(keyOf(table, topic)) ?? []);
  }
}

function keyOf(table: string, topic: string): string {
  return `${table.toLowerCase()}/${topic}`;
}

function filledColumns(table: IngestTable, { topic, payload }: BorrowedMessage): string[] {
  const { doc, parsed } = payload.length > LONGEST_READ_BYTES ? { doc: "{}" } : documentOf(payload);
  const values = new RowValues(topic, doc, parsed);
  return columnsOf(table).filter((column) => values.cell(column) !== null).map(({ name }) => name);
}
