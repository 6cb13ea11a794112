import type { StatementSync } from "node:sqlite";
import { literalsOf } from "../../index/levels.ts";
import { after, orderFor, type TopicRange } from "../../index/topic_ranges.ts";
import { NEVER, SUMMARY_VALUES, ValueSummary } from "../../index/value_summary.ts";
import type { Offset } from "../../record.ts";
import { parseProperties } from "../../database/message_text.ts";
import type { RangesAnswer, Sought } from "../../database/messages.ts";
import type { Unpacker } from "../../database/packing.ts";
import { boundOf, EXPIRY_SQL, IN_RANGE } from "./value_reads.ts";

/** Ranges that one answer names, and summaries that are made for it: a publish waits meanwhile. */
const RANGES_AN_ANSWER = 32;

const earliest = (time: string, where: string) =>
  `CAST(coalesce(min(${time}) FILTER (WHERE timestamp > 0 AND ${where}), ${NEVER}) AS TEXT)`;

export const SUMMARY_SQL = "SELECT json_group_array(topic) AS topics, max(offset) AS offset, " +
  `${earliest("timestamp", "bytes > 0")} AS value, ${
    earliest("timestamp", "bytes = 0")
  } AS deletion, ` +
  `${earliest(EXPIRY_SQL, "props NOT NULL")} AS expiry ` +
  `FROM (SELECT topic, offset, timestamp, props, length(payload) AS bytes ${IN_RANGE} ` +
  `ORDER BY topic LIMIT ${SUMMARY_VALUES})`;

/** The topics from `start` on, up to the start of the next range. */
interface SummarizedRange {
  readonly start: string;
  /** Undefined until the range is read. */
  summary: ValueSummary | undefined;
  topics: number;
}

/**
 * The index of a latest store, by levels, offset and age: its topics in ranges, with a summary of each.
 * It is kept in the memory of the writer, some eight bytes a value. Values are overwritten all the time,
 * and a stored index of their offsets would double the pages that a publish writes.
 */
export class ValueRanges {
  #ranges: SummarizedRange[] = [];
  readonly #crowded = new Set<SummarizedRange>();

  /** @param summary a statement of `SUMMARY_SQL` */
  constructor(private readonly channel: string, private readonly summary: StatementSync) {
    this.forget();
  }

  /** Everything is read again when it is asked for. */
  forget(): void {
    this.#ranges = [{ start: "", summary: undefined, topics: 0 }];
    this.#crowded.clear();
  }

  /** A value was written, in a transaction that may yet fail. */
  set(row: Unpacker, offset: Offset, isNew: boolean): void {
    const { topic, props } = row;
    const range = this.#ranges[this.#find(topic)];
    const expiry = props?.includes('"messageExpiry"')
      ? parseProperties(props).messageExpiry
      : undefined;
    range.summary?.addValue(offset, row.timestamp, row.payload.byteLength === 0, expiry);
    if (!isNew) return;
    range.summary?.addTopic(topic);
    if (++range.topics >= 2 * SUMMARY_VALUES - 1) this.#crowded.add(range);
  }

  /** Divides the ranges that have grown. Called between transactions, with the size of the store. */
  settle(values: number): void {
    // Topics that come and go leave empty ranges behind.
    if (this.#ranges.length > 16 + values / 16) this.forget();
    for (const range of this.#crowded) {
      this.#crowded.delete(range);
      let at = this.#find(range.start);
      for (let left = RANGES_AN_ANSWER; left > 0 && this.#summarize(at); left--) at++;
    }
  }

  /** The parts of a range that may have what is sought, and the rest of it that was not looked at. */
  narrow([start, end]: TopicRange, sought: Sought): RangesAnswer {
    const literals = "filter" in sought ? literalsOf(sought.filter) : [];
    const mayHave = (summary: ValueSummary) =>
      "filter" in sought ? summary.mayHave(literals, sought.from) : summary.mayBeDue(sought);
    const before = orderFor(end ?? "");
    const ranges: TopicRange[] = [];
    for (let summarized = 0, at = this.#find(start);;) {
      if (ranges.length === RANGES_AN_ANSWER || summarized === RANGES_AN_ANSWER) {
        return { ranges, rest: [start, end] };
      }
      const range = this.#ranges[at];
      // The oldest value of a summary has mostly been replaced by the time it is due.
      if (range.summary === undefined || !("filter" in sought) && mayHave(range.summary)) {
        this.#summarize(at);
        summarized++;
        const holder = this.#find(start);
        if (holder !== at) {
          at = holder;
          continue;
        }
      }
      const next: string | undefined = this.#ranges[++at]?.start;
      const isLast = next === undefined || end !== undefined && !before(next, end);
      if (mayHave(range.summary!)) ranges.push([start, isLast ? end : next]);
      if (isLast) return { ranges, rest: undefined };
      start = next;
    }
  }

  /** Reads the first values of a range. True: the others are a new range, which was not read. */
  #summarize(at: number): boolean {
    const range = this.#ranges[at];
    const end: string | undefined = this.#ranges[at + 1]?.start;
    const row = this.summary.get(this.channel, range.start, boundOf(end))!;
    const topics: string[] = JSON.parse(row.topics as string);
    const summary = new ValueSummary();
    for (const topic of topics) summary.addTopic(topic);
    summary.highestOffset = Number(row.offset);
    summary.oldestValue = BigInt(row.value as string);
    summary.oldestDeletion = BigInt(row.deletion as string);
    summary.firstExpiry = BigInt(row.expiry as string);
    range.summary = summary;
    range.topics = topics.length;
    if (topics.length < SUMMARY_VALUES) return false;
    const start = after(topics[SUMMARY_VALUES - 1]);
    if (start === end) return false;
    this.#ranges.splice(at + 1, 0, { start, summary: undefined, topics: 0 });
    return true;
  }

  /** The place of the range that holds `topic`. */
  #find(topic: string): number {
    const before = orderFor(topic);
    let low = 0;
    for (let high = this.#ranges.length; high - low > 1;) {
      const middle = (low + high) >>> 1;
      if (before(topic, this.#ranges[middle].start)) high = middle;
      else low = middle;
    }
    return low;
  }
}
