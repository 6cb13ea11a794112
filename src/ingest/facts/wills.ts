/**
 * Knows which rows are Wills, and Sparkplug's deaths count as such. A Will's payload was written when
 * its sender connected, so its time says nothing of its place among the other rows.
 *
 * The layout of a table and a row's `doc` are the user's. So each device's last Will is a note, which
 * commits with its row and has the same time of receipt. An outdated NDEATH has a note too, by which
 * `last` leaves it out. The sender's next row rewrites the note, to say that something has followed.
 */
import { columnsOf, type IngestTable, timeColumnOf } from "../../config/ingest/table.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import { type ProblemWarning, warning } from "../../platform/problem.ts";
import type { Provider } from "../../storage/contract.ts";
import {
  DOCUMENT,
  type IngestScan,
  type IngestStore,
  type ScannedRow,
} from "../../storage/contract/ingest.ts";
import { type MessageRecordRow, storeRows } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { TABLE_WILL } from "../../storage/notes/table_kinds.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import { EVERY_ROW, ROWS_A_WRITE } from "../maintenance/removal.ts";
import { isOutdatedRow } from "../payloads/sparkplug_marks.ts";
import type { ScanReader } from "../queries/unset_clocks.ts";
import { AfterWills, MOST_OUTDATED, type ShownRows, willsBearingOn } from "./after_wills.ts";
import { KnownWill, notedCell, TableWills, type WillNote } from "./known_wills.ts";

/** Beyond this many in one table, the oldest Will counts as an ordinary row. */
const MOST_WILLS = 200_000;

const WILLS_A_SCAN = 500;

const BYTES_OF_A_WILL = 500;

/** The id of a Will whose row was deleted, or never stored. */
const NO_ROW = 0;

type WillPlace = { readonly will: KnownWill; readonly at: number };

/** These rows become part of the transaction that stores a Will. */
export interface WillWrites {
  readonly rows: readonly MessageRecordRow[];
  settled(isStored: boolean): void;
}

export class WillNotes {
  readonly #tables = new Map<string, TableWills>();
  /** Undefined if the store could not be opened. Wills are then known only until the stop. */
  #notes: NoteStore<WillNote> | undefined;
  #hasFailedToOpen = false;
  #hasBeenFull = false;
  readonly close = memory.add({
    name: "table_wills",
    measure: (report) => {
      const count = this.#tables.values().reduce((sum, { all }) => sum + all.size, 0);
      report(count * BYTES_OF_A_WILL, "broker", "tables");
    },
  });

  private constructor(
    private readonly provider: Provider,
    private readonly store: IngestStore,
    private readonly log: Log,
  ) {}

  /** A failure is a problem and is not thrown, so that the broker can start even if the disk is full. */
  static async open(provider: Provider, store: IngestStore, log: Log): Promise<WillNotes> {
    const wills = new WillNotes(provider, store, log);
    try {
      const notes = wills.#notes = await NoteStore.open(provider, TABLE_WILL);
      const stored = await Array.fromAsync(notes.sound("#"));
      for (const { topic, timestamp, note } of stored.sort((a, b) => a.offset - b.offset)) {
        const [table] = topic.split("/", 1);
        wills.of(table).add(new KnownWill(topic.slice(table.length + 1), note, timestamp, true));
      }
    } catch (error) {
      wills.#hasFailedToOpen = true;
      log.warn("cannot keep track of the Wills in tables", { error: errorText(error) });
    }
    return wills;
  }

  *problems(): Iterable<ProblemWarning> {
    const problem = (subject: string, text: string) => ({
      ...warning("wills_not_kept", subject, text),
      alert: {},
    });
    if (this.#hasFailedToOpen) {
      yield problem(
        this.provider.name,
        "The broker could not open its notes of the Wills in tables, so a device that has died may be " +
          "shown with its earlier values. Make room in storage, and restart the broker",
      );
    }
    for (const [table, { all, outdated }] of this.#tables) {
      if (all.size < MOST_WILLS && outdated.size <= MOST_OUTDATED) continue;
      yield problem(
        table,
        `Table ${table} has too many Wills or outdated NDEATHs, so the last values of some devices may be ` +
          "wrong. Shorten its retention_period, or split it",
      );
    }
  }

  of(table: string): TableWills {
    return this.#tables.getOrInsertComputed(table.toLowerCase(), () => new TableWills());
  }

  /** Takes a Will as it becomes a row. Returns undefined if it needs no note. */
  add(
    table: IngestTable,
    row: BorrowedMessage,
    kind: WillNote["kind"],
  ): WillWrites | undefined {
    // Such a table is ordered by arrival anyway.
    if (timeColumnOf(table) === "_received_at" && kind !== "outdated") return undefined;
    const wills = this.of(table.name);
    const will = KnownWill.of(table, row, kind);
    const followed = kind === "outdated" ? undefined : this.follow(table.name, wills, row.topic);
    will.replaced = wills.all.get(will.key);
    wills.add(will);
    const oldest = wills.all.size > MOST_WILLS ? [...wills.all.values().take(1)] : [];
    if (oldest.length > 0 && !this.#hasBeenFull) {
      this.#hasBeenFull = true;
      this.log.warn("a table has too many Wills; the oldest count as ordinary rows", {
        table: table.name,
      });
    }
    return {
      rows: [
        ...followed?.rows ?? [],
        ...this.#remove(table.name, oldest),
        ...this.#rowOf(table.name, will),
      ],
      settled: (isStored) => {
        followed?.settled(isStored);
        wills.settle(will, isStored);
      },
    };
  }

  /** Takes any other row of a table. Returns undefined unless it is the first after a Will. */
  follow(table: string, wills: TableWills, topic: string): WillWrites | undefined {
    const followed = wills.follow(topic);
    if (followed.length === 0) return undefined;
    return {
      rows: followed.flatMap((will) => this.#rowOf(table, will)),
      settled: (isStored) => followed.forEach((will) => will.isNotedQuiet ||= !isStored),
    };
  }

  #rowOf(table: string, will: KnownWill): MessageRecordRow[] {
    const note = will.isQuiet ? { ...will.note, quiet: true } : will.note;
    return this.#notes ? [this.#notes.row(keyOf(table, will), note, will.stamp)] : [];
  }

  /**
   * Returns undefined if no Will can change the answer of a scan for last values.
   * @param only chooses among the Wills
   * @throws StorageFailure
   */
  async appliedTo(
    table: IngestTable,
    scan: IngestScan,
    read: ScanReader,
    shown: ShownRows | undefined,
    only: (will: KnownWill) => boolean = () => true,
  ): Promise<AfterWills | undefined> {
    const bearing = willsBearingOn(this.of(table.name), table, scan).filter(only);
    if (bearing.length === 0) return undefined;
    return new AfterWills(await this.located(table, bearing), bearing, table, scan, read, shown);
  }

  /**
   * Finds the ids of a table's Wills by their topics and times of receipt. Among the rows of one
   * millisecond the values decide, unless the columns have changed since.
   * @param wanted all of them, if it is absent
   * @throws StorageFailure
   */
  async located(table: IngestTable, wanted?: readonly KnownWill[]): Promise<TableWills> {
    const wills = this.of(table.name);
    const unknown = (wanted ?? [...wills.all.values()]).filter(({ id }) => id === undefined);
    const unreadable = this.store.unreadable?.(table.name) ?? [];
    const columns = columnsOf(table).flatMap(({ name, source }) =>
      "path" in source && !unreadable.includes(name) ? name : []
    );
    while (unknown.length > 0) {
      const some = unknown.splice(0, WILLS_A_SCAN)
        .map((will) => ({ will, at: will.receivedAt, isSettled: will.isSettled }));
      const rows = await this.#rowsAt(table, some, []);
      const shared = some.filter((place) => rows.get(nameOf(place))!.length > 1);
      const whole = await this.#rowsAt(table, shared, [...columns, DOCUMENT]);
      for (const { will, at, isSettled } of some) {
        const name = nameOf({ will, at });
        const isWill = (row: ScannedRow) =>
          will.note.kind === "will"
            ? columns.every((name, i) => notedCell(row[3 + i]) === will.cell(name))
            : isOutdatedRow(`${row.at(-1)}`) === (will.note.kind === "outdated");
        const found = whole.get(name)?.findLast(isWill) ?? rows.get(name)!.at(-1);
        will.id = found?.[0] ?? (isSettled ? NO_ROW : undefined);
      }
    }
    return wills;
  }

  /** Returns the rows of these Wills' topics and times, in the order of their ids. */
  async #rowsAt({ name }: IngestTable, places: readonly WillPlace[], columns: readonly string[]) {
    const found = new Map(places.map((place) => [nameOf(place), [] as ScannedRow[]]));
    if (found.size === 0) return found;
    const among = new Map([["_received_at", [...new Set(places.map(({ at }) => at))]]]);
    const scan = { ...EVERY_ROW, among, table: name, time: "_received_at" };
    for await (const rows of this.store.scan({ ...scan, columns: ["_topic", ...columns] })) {
      for (const row of rows) found.get(`${row[1]} ${row[2]}`)?.push(row);
    }
    for (const rows of found.values()) rows.sort(([a], [b]) => a - b);
    return found;
  }

  /** Call it when a clock step has moved rows, which a search may have missed meanwhile. */
  lookAgain(): void {
    for (const { all } of this.#tables.values()) {
      for (const will of all.values()) will.id = undefined;
    }
  }

  /**
   * Deletes the notes of the Wills that have no row any more, since they name a device.
   * @param before only rows that were received before this time have been deleted
   * @throws StorageFailure
   */
  async forgetDeleted(table: IngestTable, before = Infinity): Promise<void> {
    const { all } = this.of(table.name);
    const doubtful = [...all.values().filter(({ receivedAt }) => receivedAt < before)];
    if (doubtful.length === 0) return;
    for (const will of doubtful) will.id = undefined;
    await this.located(table);
    const gone = [...all.values().filter(({ id }) => id === NO_ROW)];
    while (gone.length > 0) {
      const some = gone.splice(0, ROWS_A_WRITE).filter((will) => all.get(will.key) === will);
      const rows = this.#remove(table.name, some);
      if (rows.length > 0) await storeRows(this.provider, rows);
    }
  }

  #remove(table: string, wills: readonly KnownWill[]): MessageRecordRow[] {
    for (const will of wills) this.of(table).delete(will);
    return wills.flatMap((will) => this.#notes?.deletion(keyOf(table, will)) ?? []);
  }
}

function nameOf({ at, will }: WillPlace): string {
  return `${at} ${will.topic}`;
}

function keyOf(table: string, { key }: KnownWill): string {
  return `${table.toLowerCase()}/${key}`;
}
