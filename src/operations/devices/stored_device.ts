/** What the rows of one device in one table say. */
import type { Column } from "../../config/ingest/table.ts";
import { isBacklogRow, isOutdatedRow } from "../../ingest/payloads/sparkplug_marks.ts";
import type { Pace } from "../../platform/async/pace.ts";
import type { Cell, IngestedRow } from "../../storage/contract/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { parsedJson } from "../../storage/tables/document.ts";
import { plainField } from "../../topics/descriptions.ts";
import { MOST_FIELDS } from "../topics/fields.ts";
import { fieldsOf, type MessageTraits, traitsOf } from "./message.ts";
import { byRank, fieldName, Rank, rankOf } from "./ranking.ts";
import { isSign } from "./signs.ts";
import { silentAfterMs, type TimedValue } from "./silence.ts";
import type { DeviceSource, LastValue } from "./source.ts";

/** Parsing a longer row would delay publishes. */
const LONGEST_PARSED = 256 * 1024;

/** A longer row is not kept to see whether the next one repeats it. */
const LONGEST_COMPARED = 2_048;

/** A reading that arrives within this time of its own is live. */
const PROMPT_MS = 120_000;

/** An older time comes from a clock that was not set. */
const LONGEST_BACKLOG_MS = 365 * 86_400_000;

function isPromptTime({ field, value, atMs }: LastValue): boolean {
  if (!/(^|[._])(ts|time|timestamp|last_seen)$/i.test(field)) return false;
  const times = typeof value === "number" ? [value, 1_000 * value] : [Date.parse(`${value}`)];
  return times.some((ms) => Math.abs(ms - atMs) <= PROMPT_MS);
}

/** How a table's rows are read. */
export interface RowLayout {
  readonly table: string;
  readonly filters: readonly string[];
  /** The columns by the `plainField` of their paths. Without any, a query can name each key. */
  readonly columns: ReadonlyMap<string, readonly Column[]>;
  readonly time: Column | undefined;
  /** The columns or keys that tell the devices of a topic apart. */
  readonly by: readonly Column[];
  /** True if its rows are not the messages as they came. */
  readonly isDecoded: boolean;
  readonly isSparkplug: boolean;
  /** How long a row may wait for its commit. */
  readonly waitMs: number;
}

type RowOfDevice = Pick<IngestedRow, "id" | "receivedAt" | "doc">;

interface DatedValue extends LastValue {
  /** The device's own time, if that is plausible. As in a query, the latest by it counts. */
  readonly datedMs: number;
}

export class StoredDevice implements DeviceSource {
  by: DeviceSource["by"];
  readonly named: DeviceSource["named"];
  atMs = 0;
  repeatedMs: number | undefined;
  traits: MessageTraits = { form: "keys" };
  signs: readonly LastValue[] = [];
  silentAfterMs: number | undefined;
  order: readonly number[] | undefined;
  isOutdated = false;
  unreadBeforeMs: number | undefined;
  /** The id of the last row, and of the one that was the last when the recent rows were read. */
  id = -1;
  readId: number | undefined;
  /** True if a row before the last may have newer values, because that lacks some or is late. */
  isPartial = false;
  isCleared = false;
  /** The last document, if it had the time of its receipt. */
  #dated: string | undefined;
  #values = new Map<string, DatedValue>();

  constructor(
    readonly layout: RowLayout,
    readonly topic: string,
    readonly cells: readonly Cell[],
  ) {
    if (cells.every((cell) => cell === null)) return;
    this.named = Object.fromEntries(layout.by.map(({ name }, i) => [name, cells[i]]));
  }

  get size(): number {
    return this.#values.size;
  }

  values(): LastValue[] {
    return [...this.#values.values()];
  }

  /** When the last row was received. */
  get storedMs(): number {
    return this.repeatedMs ?? this.atMs;
  }

  /** Takes the device's last row. */
  add(row: RowOfDevice): void {
    // The values of a deleted row must go with it.
    if (row.id < this.id && row.receivedAt <= this.storedMs) {
      this.#values.clear();
      this.#dated = this.readId = undefined;
    }
    const document = parsed(row);
    const values = this.#valuesIn(row, document);
    this.id = row.id;
    if (!this.#hear(row, values)) return;
    this.silentAfterMs = undefined;
    this.traits = traitsOf(this.topic, document);
    this.isCleared = /^\{"payload":(""|null)\}$/.test(row.doc);
    if (this.layout.isSparkplug) {
      this.isOutdated = isOutdatedRow(row.doc) || isBacklogRow(row.doc);
      this.order = [row.receivedAt, row.id];
      this.unreadBeforeMs ??= row.receivedAt;
    }
    this.#merge(values);
    this.#noteLast(values);
  }

  /**
   * Returns false for a row that repeats the one before it with its old time, as Zigbee2MQTT does for
   * dead devices when it starts.
   */
  #hear({ doc, receivedAt }: RowOfDevice, values: readonly LastValue[]): boolean {
    const isRepeat = doc === this.#dated && receivedAt - this.atMs > PROMPT_MS;
    this.repeatedMs = isRepeat ? receivedAt : undefined;
    if (isRepeat) return false;
    this.atMs = receivedAt;
    this.#dated = doc.length <= LONGEST_COMPARED && values.some(isPromptTime) ? doc : undefined;
    return true;
  }

  #noteLast(values: readonly DatedValue[]): void {
    this.isPartial = values.length < this.#values.size ||
      values.some(({ atMs, datedMs }) => atMs - datedMs > PROMPT_MS);
  }

  /**
   * Takes its recent rows, newest first.
   * @param isAll true if it has no older ones
   */
  async addRecent(rows: readonly RowOfDevice[], isAll: boolean, pace: Pace): Promise<void> {
    const read: (readonly [RowOfDevice, DatedValue[]])[] = [];
    for (const row of rows.toReversed()) {
      read.push([row, this.#valuesIn(row, parsed(row))]);
      await pace.yieldIfDue();
    }
    // A scan may have found a later row meanwhile.
    const isCurrent = rows[0]?.id === this.id;
    if (isCurrent) this.#dated = undefined;
    const heard = read.filter(([row, values]) => !isCurrent || this.#hear(row, values));
    const all = heard.flatMap(([, values]) => values);
    this.#merge(all);
    this.#noteLast(heard.at(-1)?.[1] ?? []);
    // Sparkplug reports only changes, and announces a death.
    if (!this.layout.isSparkplug) this.#judge(all, heard.map(([{ receivedAt }]) => receivedAt));
    else if (isAll) this.unreadBeforeMs = 0;
    else if (this.skipsRows(rows)) this.unreadBeforeMs = rows.at(-1)?.receivedAt;
    else this.unreadBeforeMs = Math.min(this.unreadBeforeMs!, rows.at(-1)!.receivedAt);
    this.readId = rows[0]?.id ?? this.id;
  }

  /** Returns true if these rows do not reach back to those that were read before. */
  skipsRows(rows: readonly RowOfDevice[]): boolean {
    return !rows.some(({ id }) => id === this.readId);
  }

  #judge(values: readonly LastValue[], times: readonly number[]): void {
    const [main] = this.values().map((last) => {
      const key = fieldName(this.topic, last.field);
      return { key, rank: rankOf(key, last), field: last.field };
    }).filter(({ rank }) => rank < Rank.Label).sort(byRank);
    const readings = values.flatMap(({ field, value, atMs }): TimedValue[] =>
      field === main?.field && value !== null ? [[atMs, value]] : []
    );
    this.silentAfterMs = silentAfterMs(main?.key ?? "", readings, times);
  }

  #merge(values: readonly DatedValue[]): void {
    for (const value of values) {
      const known = this.#values.get(value.field);
      const isNew = known ? known.datedMs <= value.datedMs : this.#values.size < MOST_FIELDS;
      if (isNew) this.#values.set(value.field, value);
    }
    this.signs = this.values().filter(({ field }) => isSign(fieldName(this.topic, field)));
  }

  #valuesIn({ doc, receivedAt: atMs }: RowOfDevice, document: unknown): DatedValue[] {
    const { table, columns, time, isSparkplug } = this.layout;
    if (document === undefined || isSparkplug && isBacklogRow(doc)) return [];
    const row = new RowValues(this.topic, doc, document);
    const dated = time && !isSparkplug ? Number(row.cell(time)) : 0;
    const datedMs = dated < atMs - LONGEST_BACKLOG_MS ? atMs : Math.min(dated, atMs);
    return Array.from(fieldsOf(this.topic, document), ([field, sent]) => {
      const own = columns.get(plainField(field)) ?? [];
      const numeric = own.find((each) => each.type !== "TEXT" && row.cell(each) !== null);
      const column = columns.size === 0 ? field : (numeric ?? own.at(-1))?.name;
      // A column can read a number with a decimal comma.
      const isRead = typeof sent === "string" && numeric && numeric.type !== "TIMESTAMP";
      const value = isRead ? row.cell(numeric) : sent;
      return { field, value, atMs, datedMs, place: column ? { table, column } : undefined };
    });
  }
}

function parsed({ doc }: RowOfDevice): unknown {
  return doc.length <= LONGEST_PARSED ? parsedJson(doc) : undefined;
}
