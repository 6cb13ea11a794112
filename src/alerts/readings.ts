/** Finds in a row what a rule is about: the device, its value and its time. */
import { columnName } from "../config/ingest/names.ts";
import type { Column, ColumnSource } from "../config/ingest/table.ts";
import type { AlertRule, RuleColumn } from "../config/resolve/alerts.ts";
import { invalidPartOf, withInvalidValues } from "../ingest/payloads/invalid_values.ts";
import {
  marksOf,
  mayBeHistorical,
  type MetricMarks,
  OUTDATED,
  OVERTAKEN,
} from "../ingest/payloads/sparkplug_marks.ts";
import { queriedColumn } from "../ingest/queries/document_keys.ts";
import { LONGEST_CELL } from "../storage/contract/ingest.ts";
import { RowValues, valueAt } from "../storage/tables/column_values.ts";
import { FIRST_VALID_TIME, MOST_AHEAD_MS } from "../storage/tables/times.ts";
import type { Document } from "../storage/tables/document.ts";
import { comparable, hasRange, meets, type ReadingValue } from "./conditions.ts";
import { type WatchedTopic, watchedTopic, watchesDevice } from "./watched_topic.ts";

export interface DeviceName {
  readonly topic: string;
  /** The value of the rule's `by` column, if it has one. */
  readonly by?: string;
}

export interface DeviceReading extends DeviceName, MetricMarks {
  /** Undefined if the rule names no value, or if a birth ends an alert without one. */
  readonly value?: ReadingValue;
  /** A Sparkplug death counts as a Will. */
  readonly role?: "will" | "birth";
  /** When the last Sparkplug death of the sender, or of its node, was received. */
  readonly diedAt?: number;
  /** True for Sparkplug data that was sent before a DDEATH, and has arrived after it. */
  readonly isOvertaken?: boolean;
  /** True for a stored NDEATH after one that is marked as outdated, since it would have the mark too. */
  hasCounted?: boolean;
  /** The bdSeq of a Sparkplug birth or death. */
  readonly bdSeq?: unknown;
  /** Equal for a birth and its repeats. Undefined if it has no valid time to tell it from the next. */
  readonly birthId?: string;
  /** In Unix milliseconds, and never later than the receipt. */
  readonly time: number;
  /** The time that the device gave, if it is valid. */
  readonly dated?: number;
  /** The row's `_received_at`. */
  readonly receivedAt: number;
}

/** What is known of a row beside its topic and payload. */
export interface RowFacts extends Pick<DeviceReading, "diedAt"> {
  readonly isWill?: boolean;
}

const keySources = new WeakMap<RuleColumn, ColumnSource>();

/** One row of a table, which all rules share. Its payload is parsed when a rule first needs it. */
export class WatchedRow {
  #doc = "";
  #parsed: unknown;
  #values: RowValues | undefined;

  constructor(
    readonly topic: string,
    readonly receivedAt: number,
    readonly messageId: string | null,
    private readonly document: () => Pick<Document, "doc" | "parsed">,
    private readonly facts: RowFacts = {},
  ) {}

  /**
   * Returns undefined if the rule does not see the row, or if the row lacks the rule's value or device,
   * or has a misfit there.
   */
  readingFor(rule: AlertRule): DeviceReading | undefined {
    const { receivedAt, facts: { isWill, diedAt } } = this;
    const watched = watchedTopic(rule, this.topic);
    if (watched === undefined || watched.kind === "DEATH" && this.#hasMark(OUTDATED)) {
      return undefined;
    }
    const { topic, kind } = watched;
    const value = this.#valueFor(rule, watched);
    const by = rule.by && this.#cell(rule.by);
    if (value === null || by === null) return undefined;
    // A query shows true and false as 1 and 0 in a column of numbers.
    const cell = typeof by === "boolean" && rule.by!.type !== undefined ? Number(by) : by;
    const name = cell?.toString().toWellFormed();
    if (!watchesDevice(rule, name)) return undefined;
    const given = rule.time.source && this.#cell(rule.time);
    const isValid = typeof given === "number" && given >= FIRST_VALID_TIME &&
      given <= receivedAt + MOST_AHEAD_MS;
    const dated = isValid ? given : undefined;
    const time = Math.min(dated ?? receivedAt, receivedAt);
    const marks = rule.hasSparkplug && rule.value ? this.#marksOf(rule.value) : undefined;
    const isBirth = kind === "BIRTH" && !marks?.isHistorical;
    const role = isWill || kind === "DEATH" ? "will" : isBirth ? "birth" : undefined;
    const session = role && kind && this.#session(isBirth, value);
    return {
      topic,
      by: name,
      value,
      time,
      dated,
      receivedAt,
      role,
      diedAt,
      isOvertaken: kind === "DATA" && rule.value !== undefined && this.#hasMark(OVERTAKEN),
      measuredAt: marks?.measuredAt,
      isHistorical: marks?.isHistorical,
      bdSeq: session?.bdSeq,
      birthId: session?.birthId,
    };
  }

  /** Is like `readingFor`, but only for a value that has a plausible range and is below `_invalid`. */
  implausibleFor(rule: AlertRule): DeviceReading | undefined {
    if (!hasRange(rule, this.topic)) return undefined;
    this.#read();
    if (invalidPartOf(this.#parsed) === undefined) return undefined;
    const document = () => ({ doc: withInvalidValues(this.#doc) });
    return new WatchedRow(this.topic, this.receivedAt, this.messageId, document, this.facts)
      .readingFor(rule);
  }

  /** Returns true if the rule watches a single value, and the row is empty or has `null` for it. */
  saysNoValue({ isSingleValue, value }: AlertRule): boolean {
    if (!isSingleValue || !value?.source || "level" in value.source) return false;
    this.#read();
    const document = this.#parsed as Record<string, unknown> | null;
    return document?.payload === "" || document?.[value.source.path[0]] === null;
  }

  /** Returns null if the row has no value that the rule may judge. */
  #valueFor(rule: AlertRule, { ends }: WatchedTopic): ReadingValue | null | undefined {
    const cell = rule.value && (this.#cell(rule.value) ?? this.#emptyText(rule));
    const value = cell === undefined || cell === null ? cell : comparable(rule, cell);
    if (ends === undefined || value !== null && !meets(rule, value)) return value;
    // A birth ends a death whatever it says, and may well have the same bdSeq or node.
    return ends === "DEATH" ? undefined : null;
  }

  /** An empty message ends a single value's text, also where others come as `{"value": …}`. */
  #emptyText({ isSingleValue, value, condition }: AlertRule): "" | null {
    const isOnText = isSingleValue && value!.type === "TEXT" && "text" in condition;
    return isOnText && valueAt(this.#parsed, ["payload"]) === "" ? "" : null;
  }

  #session(isBirth: boolean, value?: ReadingValue): Pick<DeviceReading, "bdSeq" | "birthId"> {
    this.#read();
    const [time, seq, bdSeq] = [["timestamp"], ["seq"], ["metrics", "bdSeq"]]
      .map((path) => valueAt(this.#parsed, path) ?? undefined);
    const hasId = isBirth && Number(time) >= FIRST_VALID_TIME;
    return { bdSeq, birthId: hasId ? `${[time, seq, bdSeq, value]}` : undefined };
  }

  #hasMark(key: string): boolean {
    this.#read();
    return valueAt(this.#parsed, [key]) === true;
  }

  #read(): RowValues {
    if (this.#values === undefined) {
      const { doc, parsed } = this.document();
      this.#doc = doc;
      this.#parsed = parsed ?? JSON.parse(doc);
      this.#values = new RowValues(this.topic, doc, this.#parsed);
    }
    return this.#values;
  }

  /** Call it after `#cell` has read the column. */
  #marksOf(column: RuleColumn): MetricMarks | undefined {
    const source = column.type === undefined ? this.#sourceOfKey(column) : column.source;
    if (source === undefined || "level" in source) return undefined;
    // Most rows have no mark, and the empty path spares the search for one.
    return marksOf(this.#parsed, mayBeHistorical(this.#doc) ? this.#values!.pathOf(source) : []);
  }

  #cell(column: RuleColumn): ReadingValue | null {
    const { name, type, source } = column;
    if (type !== undefined && source === undefined) {
      if (name === "_received_at") return this.receivedAt;
      return name === "_topic" ? this.topic : this.messageId;
    }
    const values = this.#read();
    const from = source ?? this.#sourceOfKey(column);
    const found = values.found(from);
    if (typeof found === "object") return null;
    if (typeof found === "boolean" && type !== "TEXT" && type !== "TIMESTAMP") return found;
    if (type !== undefined && type !== "TEXT") return values.cell(column as Column);
    const isExact = typeof found === "number" && Math.abs(found) <= Number.MAX_SAFE_INTEGER;
    if (isExact && type === undefined) return found;
    const text = values.text(from)!;
    return text.length > LONGEST_CELL ? structuredClone(text.slice(0, LONGEST_CELL)) : text;
  }

  #sourceOfKey(key: RuleColumn): ColumnSource {
    const source = keySources.getOrInsertComputed(key, () => queriedColumn(key.name).source);
    if (this.#values!.found(source) !== null || !/[_.]/.test(key.name)) return source;
    const name = columnName(key.name);
    const path = pathNamed(this.#parsed, name) ??
      (name.startsWith("doc_") ? pathNamed(this.#parsed, name.slice(4)) : undefined);
    return path === undefined ? source : { path, decimalComma: false };
  }
}

/** Returns the path of the key that a query's answer calls `name`, such as `pos_lat`. */
function pathNamed(object: unknown, name: string): string[] | undefined {
  if (typeof object !== "object" || object === null || Array.isArray(object)) return undefined;
  for (const key in object) {
    if ((name[key.length] ?? "_") !== "_" || !name.startsWith(columnName(key))) continue;
    const inner = (object as Record<string, unknown>)[key];
    const rest = key.length === name.length ? [] : pathNamed(inner, name.slice(key.length + 1));
    if (rest !== undefined) return [key, ...rest];
  }
}

export function deviceKey({ topic, by }: DeviceName): string {
  return by === undefined ? topic : `${topic}\0${by}`;
}
