import type { IngestRoute } from "../config/configuration.ts";
import {
  type Column,
  columnsOf,
  type DocumentPath,
  indexesOf,
  type IngestTable,
  singleValuesOf,
  type TimeOptions,
} from "../config/ingest/table.ts";
import { toMilliseconds } from "../platform/time/clock.ts";
import type { Log } from "../platform/log/log.ts";
import type { IngestStore } from "../storage/contract/ingest.ts";
import { type BorrowedMessage, utf8Length } from "../storage/record.ts";
import { numberOf, RowValues } from "../storage/tables/column_values.ts";
import { type Document, documentOf } from "../storage/tables/document.ts";
import { withLatin1 } from "../storage/tables/repair.ts";
import { repeatsKey } from "../storage/tables/repeated_keys.ts";
import { FIRST_VALID_TIME, isEarlyTime } from "../storage/tables/times.ts";
import { EarlyTimes } from "./queries/early_times.ts";
import { UndatedSpans } from "./queries/undated_spans.ts";
import {
  type Advice,
  adviceForBinary,
  adviceForFarTime,
  adviceForNumber,
  adviceForPayload,
  adviceForTime,
  FAR_MS,
} from "./misfit_advice.ts";
import { hasRecentValue, offered, RecentValues } from "./offered_advice.ts";
import { LONGEST_READ_BYTES, type PayloadFault } from "./payloads/decoded.ts";
import { invalidPartOf } from "./payloads/invalid_values.ts";

const LONGEST_EXAMPLE = 200;

/** A report about payload values that did not fit one table column for the same reason. */
export interface Misfit extends Advice {
  /** `doc` if the problem concerns the whole payload. */
  readonly column: string;
  readonly count: number;
  readonly topic: string;
  readonly example: string;
  /** The arrival time of the newest value that did not fit its column, in RFC 3339 form. */
  readonly last_at: string;
}

const TOO_LARGE: Advice = {
  kind: "too_large",
  lost: false,
  reason: "the payload is stored, but is too large to be checked",
  fix: "Send payloads of at most 1 MiB.",
  setting: null,
};

const NO_ROW: Advice = {
  kind: "too_large_for_row",
  lost: true,
  reason: "the AMQP message is too large for a row, so only its queues got it",
  fix: "Send smaller messages, or raise broker.limits.max_message_size.",
  setting: null,
};

const LATIN_1: Advice = {
  kind: "latin1",
  lost: false,
  reason: "the payload has bytes that are not UTF-8, which were read as Latin-1",
  fix: "Let the device send UTF-8.",
  setting: null,
};

const REPEATED_KEY: Advice = {
  kind: "repeated_key",
  lost: false,
  reason: "an object has a key twice, so SQLite reads the first value and PostgreSQL the last",
  fix: "Let the device send each key once.",
  setting: null,
};

const LONE_SURROGATE: Advice = {
  kind: "lone_surrogate",
  lost: false,
  reason: "it has half of a UTF-16 surrogate pair, which SQLite and PostgreSQL store differently",
  fix: "Let the device send whole characters. It may have cut a text inside an emoji.",
  setting: null,
};

const ROUNDED: Advice = {
  kind: "long_integer",
  lost: true,
  reason: "it has more than 64 bits, so SQLite would round it",
  fix: "Store the value as text, which keeps all digits.",
  setting: "type: TEXT",
};

const LONG_TEXT: Advice = {
  kind: "long_text",
  lost: true,
  reason: "it is too long for an index of PostgreSQL",
  fix: "Remove the column from index, from unique and from the by of rollups.",
  setting: null,
};

/**
 * The statistics of one SQL table since the broker started. One example is kept for each kind of
 * problem.
 */
export class TableCounts {
  readonly name: string;
  rows = 0;
  /** The number of misfits by column. The entry `doc` counts payloads that could not be read. */
  readonly misfits = new Map<string, number>();
  /** For each time column, the arrival time of the newest row that has no place in it. */
  readonly lastWithoutTime = new Map<string, number>();
  /**
   * The time columns that have already been searched for NULL values in the database. At first
   * `lastWithoutTime` knows only the rows that arrived since startup. The first query that uses a
   * column also searches the table's most recent stored rows, and then adds the column to this set.
   */
  readonly examinedTimes = new Set<string>();
  readonly earlyTimes = new EarlyTimes();
  readonly undatedSpans = new UndatedSpans();
  readonly #causes = new Map<string, Omit<Misfit, "last_at"> & { at: number }>();
  /** The routes that write to the table. */
  routes: readonly IngestRoute[] = [];
  /** A table of the page takes a family of devices, of which some have only other fields. */
  isSaved = false;
  /** By column, like `misfits`. */
  readonly #recent = new Map<string, RecentValues>();
  #table!: IngestTable;
  #columns!: readonly (Column & { source: { path: DocumentPath } })[];
  #paths!: readonly DocumentPath[];
  #indexed!: ReadonlySet<string>;
  /** For each column, the others that read its key or a part of its value. */
  #sharing!: ReadonlyMap<Column, readonly Column[]>;
  #hasSingleValues = false;
  /** True for a table of single values that reads bare payloads. */
  takesBareValues = false;

  /**
   * @param longestIndexed the database's size limit for a value in an indexed text column, in bytes
   */
  constructor(
    table: IngestTable,
    private readonly log: Log,
    private readonly longestIndexed = Infinity,
  ) {
    this.name = table.name;
    this.adopt(table);
  }

  /** Takes the columns that the table has now. The counts stay. */
  adopt(table: IngestTable): void {
    this.#table = table;
    this.#columns = columnsOf(table).flatMap(({ source, ...column }) =>
      "path" in source ? [{ ...column, source }] : []
    );
    this.#paths = this.#columns.map(({ source }) => source.path);
    this.#sharing = new Map(this.#columns.map((column) => [
      column,
      this.#columns.filter((other) =>
        other !== column && column.source.path.every((step, i) => step === other.source.path[i])
      ),
    ]));
    this.#hasSingleValues = singleValuesOf(table) !== undefined;
    this.takesBareValues = singleValuesOf(table)?.key === "payload";
    this.#indexed = new Set([
      ...indexesOf(table).flatMap(({ columns }) => columns),
      ...(table.rollups ?? []).flatMap(({ by }) => by),
    ]);
  }

  /**
   * @param isReading true if the row should hold a measurement. It is then reported as a problem if
   *   all its columns are empty.
   * @param mayBeBare true if a table for bare values stores the message too
   */
  accepted(
    { topic, payload, timestamp }: BorrowedMessage,
    isReading = true,
    document?: Document,
    mayBeBare = false,
  ): void {
    this.rows++;
    const at = toMilliseconds(timestamp);
    if (at < FIRST_VALID_TIME) this.undatedSpans.arrived("_received_at", topic, at);
    if (this.#columns.length === 0) return;
    if (payload.length > LONGEST_READ_BYTES) {
      for (const column of this.#columns) {
        this.earlyTimes.arrived(column.name);
        if (this.#isTime(column)) this.undatedSpans.arrived(column.name, topic, at);
      }
      if (isReading && !this.#hasSingleValues) {
        this.#count("doc", TOO_LARGE, topic, exampleOf(payload), at);
      }
      return;
    }
    const { doc, parsed, wrapped, latin1 } = document ?? documentOf(payload);
    const value = parsed ?? JSON.parse(doc);
    const row = new RowValues(topic, doc, value);
    // Such a table takes whole trees of topics, in which some messages have another form.
    if (this.#hasSingleValues && typeof row.found(this.#columns[0].source) === "object") return;
    if (latin1) this.#count("doc", LATIN_1, topic, exampleOf(payload), at);
    if (repeatsKey(doc, value)) this.#count("doc", REPEATED_KEY, topic, exampleOf(payload), at);
    let empty = true;
    for (const column of this.#columns) {
      const found = row.found(column.source);
      if (found === null && canBeTime(column)) this.lastWithoutTime.set(column.name, at);
      if (found === null) continue;
      empty = false;
      let advice = this.#check(row, column, found, topic, at);
      if (advice?.lost && this.#sharing.get(column)!.some((other) => this.#takes(row, other))) {
        advice = undefined;
      }
      this.#recentOf(column.name).add(topic, advice);
      if (advice) this.#count(column.name, advice, topic, row.text(column.source)!, at);
    }
    if (payload.length === 0 || !isReading || empty && invalidPartOf(value)) return;
    if (
      empty &&
      (wrapped && value.payload === null || this.#paths.some((path) => isNull(value, path)))
    ) return;
    if (empty && this.isSaved && parsed !== undefined && !wrapped) return;
    let advice: Advice | undefined;
    if (empty) {
      advice = parsed === undefined
        ? adviceForBinary(payload, topic)
        : adviceForPayload(parsed, this.#paths, wrapped === true);
    }
    if (mayBeBare && advice?.kind === "not_an_object" && typeof value.payload !== "object") return;
    this.#recentOf("doc").add(topic, advice);
    if (advice) this.#count("doc", advice, topic, exampleOf(payload), at);
  }

  /** Most INTEGER columns have only small numbers, so one counts once a query has used it as a time. */
  #isTime({ name, type }: Column): boolean {
    return type === "TIMESTAMP" || this.undatedSpans.has(name);
  }

  #recentOf(column: string): RecentValues {
    return this.#recent.getOrInsertComputed(column, () => new RecentValues());
  }

  #offered(advice: Advice, column: string, topic: string): Advice {
    const recent = this.#recentOf(column);
    return offered(advice, { table: this.#table, routes: this.routes, column, topic, recent });
  }

  #takes(row: RowValues, column: Column): boolean {
    const cell = row.cell(column);
    return cell !== null && !this.#isTooLong(row, column) && !isRounded(row, column, cell);
  }

  #isTooLong(row: RowValues, { name, type, source }: Column): boolean {
    return type === "TEXT" && this.longestIndexed < Infinity && this.#indexed.has(name) &&
      utf8Length(row.text(source)!) > this.longestIndexed;
  }

  /** Returns undefined if the value fits its column. */
  #check(
    row: RowValues,
    column: Column & { source: { path: DocumentPath } },
    found: unknown,
    topic: string,
    at: number,
  ): Advice | undefined {
    const { name, type, source } = column;
    if (type === "TEXT") {
      if (this.#isTooLong(row, column)) return LONG_TEXT;
      return typeof found === "string" && !found.isWellFormed() ? LONE_SURROGATE : undefined;
    }
    const cell = row.cell(column) as number | null;
    if (cell !== null && cell < FIRST_VALID_TIME && this.#isTime(column)) {
      this.undatedSpans.arrived(name, topic, at);
    }
    if (cell === null && canBeTime(column)) {
      const text = row.text(source)!;
      const isEarly = type === "TIMESTAMP" &&
        isEarlyTime(text, numberOf(text), source as TimeOptions);
      if (isEarly) this.earlyTimes.arrived(name);
      else this.lastWithoutTime.set(name, at);
    }
    if (type !== "TIMESTAMP") {
      if (cell === null) return adviceForNumber(found, row.text(source)!, source.path);
      return isRounded(row, column, cell) ? ROUNDED : undefined;
    }
    if (cell === null) return adviceForTime(row.text(source)!, column, at);
    return Math.abs(cell - at) > FAR_MS
      ? adviceForFarTime(row.text(source)!, column, at)
      : undefined;
  }

  misfit(
    { example, needsBirth: _, ...advice }: PayloadFault,
    { topic, payload, timestamp }: BorrowedMessage,
  ): void {
    this.#count("doc", advice, topic, example ?? exampleOf(payload), toMilliseconds(timestamp));
  }

  missedLarge(
    { topic, payload, timestamp }: Pick<BorrowedMessage, "topic" | "payload" | "timestamp">,
  ): void {
    this.#count("doc", NO_ROW, topic, exampleOf(payload), toMilliseconds(timestamp));
  }

  /** The most frequent cause comes first. */
  report(): Misfit[] {
    return [...this.#causes.values()].sort((a, b) => b.count - a.count)
      .map(({ at, ...misfit }) => ({
        ...misfit,
        ...this.#offered(misfit, misfit.column, misfit.topic),
        last_at: new Date(at).toISOString(),
      }));
  }

  /** Like `report`, but also respects the values that were stored before the broker started. */
  async reportBeside(store: IngestStore, table: number): Promise<Misfit[]> {
    const all = this.#columns.map(({ name }) => name);
    for (const { column, setting, lost } of this.report()) {
      // A doubtful time is in its column too, so the stored rows cannot tell it from a good one.
      if (setting === null || !lost && column !== "doc") continue;
      const stored = await hasRecentValue(store, table, column === "doc" ? all : [column]);
      this.#recentOf(column).anyFitted ||= stored;
    }
    return this.report();
  }

  /** Erases the sample values and topics, so that the report shows no data of a deleted device. */
  forgetExamples(): void {
    for (const [key, cause] of this.#causes) {
      const advice = this.#offered(cause, cause.column, cause.topic);
      this.#causes.set(key, { ...cause, ...advice, topic: "", example: "" });
    }
  }

  #count(column: string, advice: Advice, topic: string, text: string, at: number): void {
    const key = `${column} ${advice.kind}`;
    const count = (this.#causes.get(key)?.count ?? 0) + 1;
    // A slice would keep the whole payload in memory, so the example is copied.
    const example = structuredClone(text.slice(0, LONGEST_EXAMPLE)).toWellFormed();
    this.#causes.set(key, { column, ...advice, count, topic, example, at });
    if (!advice.lost) return;
    const before = this.misfits.get(column) ?? 0;
    this.misfits.set(column, before + 1);
    if (advice === NO_ROW && count === 1) {
      const fields = { table: this.name, topic, remedy: "raise broker.limits.max_message_size" };
      this.log.warn("an AMQP message is too large for a row, so only its queues get it", fields);
    }
    if (before > 0 || advice === NO_ROW) return;
    // This is the column's first misfit, and one value is no reason for another type.
    const { setting } = this.#offered(advice, column, topic);
    this.log.warn("a value does not fit its column and stays in the document", {
      table: this.name,
      column,
      topic,
      reason: advice.reason,
      try: setting?.startsWith("type:") ? undefined : setting ?? undefined,
    });
  }
}

function canBeTime({ type }: Column): boolean {
  return type === "TIMESTAMP" || type === "INTEGER";
}

function exampleOf(payload: Uint8Array): string {
  return withLatin1(payload.subarray(0, 4 * LONGEST_EXAMPLE));
}

/** Returns true if the document has a JSON `null` at the path, or in place of an object on it. */
function isNull(document: unknown, path: DocumentPath): boolean {
  let found = document;
  for (const step of path) {
    if (typeof found !== "object" || found === null) return found === null;
    found = (found as Record<string, unknown>)[step];
  }
  return found === null;
}

function isRounded(row: RowValues, { type, source }: Column, cell: string | number): boolean {
  return type === "INTEGER" && Math.abs(Number(cell)) >= 2 ** 63 && isLong(row.text(source)!);
}

function isLong(text: string): boolean {
  return /^-?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) !== BigInt(text);
}
