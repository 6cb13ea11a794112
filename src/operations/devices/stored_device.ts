/** What the rows of one device in one table say. */
import type { Column } from "../../config/ingest/table.ts";
import { isBacklogRow, isOutdatedRow } from "../../ingest/payloads/sparkplug_marks.ts";
import type { Pace } from "../../platform/async/pace.ts";
import type { Cell, IngestedRow } from "../../storage/contract/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { parsedJson } from "../../storage/tables/document.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { plainField } from "../../topics/descriptions.ts";
import { MOST_FIELDS } from "../topics/fields.ts";
import { isAboutBattery } from "./battery.ts";
import { fieldsOf, type MessageTraits, traitsOf } from "./message.ts";
import { byRank, fieldName, Rank, rankOf } from "./ranking.ts";
import { silentAfterMs, type TimedValue } from "./silence.ts";
import type { DeviceSource, LastValue } from "./source.ts";

/** Parsing a longer row would delay publishes. */
const LONGEST_PARSED = 256 * 1024;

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
}

export type RowOfDevice = Pick<IngestedRow, "id" | "receivedAt" | "doc">;

interface DatedValue extends LastValue {
  /** The device's own time, if that is plausible. As in a query, the latest by it counts. */
  readonly datedMs: number;
}

export class StoredDevice implements DeviceSource {
  by: DeviceSource["by"];
  readonly named: DeviceSource["named"];
  atMs = 0;
  traits: MessageTraits = { form: "keys" };
  batteries: readonly LastValue[] = [];
  silentAfterMs: number | undefined;
  order: readonly number[] | undefined;
  isOutdated = false;
  unreadBeforeMs: number | undefined;
  /** The id of the last row, and of the one that was the last when the recent rows were read. */
  id = -1;
  readId: number | undefined;
  /** True if the last row lacks some of the values, so that a row before it may have changed them. */
  isPartial = false;
  isCleared = false;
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

  /** Takes the device's last row. */
  add(row: RowOfDevice): void {
    // The values of a deleted row must go with it.
    if (row.id < this.id && row.receivedAt <= this.atMs) this.#values.clear();
    const document = parsed(row);
    const values = this.#valuesIn(row, document);
    this.id = row.id;
    this.atMs = row.receivedAt;
    this.silentAfterMs = undefined;
    this.traits = traitsOf(this.topic, document);
    this.isCleared = /^\{"payload":(""|null)\}$/.test(row.doc);
    if (this.layout.isSparkplug) {
      this.isOutdated = isOutdatedRow(row.doc) || isBacklogRow(row.doc);
      this.order = [row.receivedAt, row.id];
      this.unreadBeforeMs ??= row.receivedAt;
    }
    this.#merge(values);
    this.isPartial = values.length < this.#values.size;
  }

  /**
   * Takes its recent rows, newest first.
   * @param isAll true if it has no older ones
   */
  async addRecent(rows: readonly RowOfDevice[], isAll: boolean, pace: Pace): Promise<void> {
    const oldestFirst = rows.toReversed();
    const all: DatedValue[][] = [];
    for (const row of oldestFirst) {
      all.push(this.#valuesIn(row, parsed(row)));
      await pace.yieldIfDue();
    }
    this.#merge(all.flat());
    this.isPartial = (all.at(-1)?.length ?? 0) < this.#values.size;
    this.readId = this.id;
    // Sparkplug reports only changes, and announces a death.
    if (this.layout.isSparkplug) {
      this.unreadBeforeMs = isAll ? 0 : oldestFirst[0]?.receivedAt;
      return;
    }
    const [main] = this.values().map((last) => {
      const key = fieldName(this.topic, last.field);
      return { key, rank: rankOf(key, last), field: last.field };
    }).filter(({ rank }) => rank < Rank.Label).sort(byRank);
    const readings = all.flat().flatMap(({ field, value, atMs }): TimedValue[] =>
      field === main?.field && value !== null ? [[atMs, value]] : []
    );
    const times = oldestFirst.map(({ receivedAt }) => receivedAt);
    this.silentAfterMs = silentAfterMs(main?.key ?? "", readings, times);
  }

  #merge(values: readonly DatedValue[]): void {
    for (const value of values) {
      const known = this.#values.get(value.field);
      const isNew = known ? known.datedMs <= value.datedMs : this.#values.size < MOST_FIELDS;
      if (isNew) this.#values.set(value.field, value);
    }
    this.batteries = this.values().filter(({ field }) =>
      isAboutBattery(fieldName(this.topic, field))
    );
  }

  #valuesIn({ doc, receivedAt: atMs }: RowOfDevice, document: unknown): DatedValue[] {
    const { table, columns, time, isSparkplug } = this.layout;
    if (document === undefined || isSparkplug && isBacklogRow(doc)) return [];
    const row = new RowValues(this.topic, doc, document);
    const dated = time && !isSparkplug ? Number(row.cell(time)) : 0;
    const datedMs = dated < FIRST_VALID_TIME ? atMs : Math.min(dated, atMs);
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
