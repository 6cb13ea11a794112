import type { StatementSync } from "node:sqlite";
import { bisect } from "../../../../platform/collections/bisect.ts";
import { literalsOf } from "../../../index/levels.ts";
import { after, orderFor, type TopicRange } from "../../../index/topic_ranges.ts";
import { NEVER, SUMMARY_VALUES, ValueSummary } from "../../../index/value_summary.ts";
import type { Offset } from "../../../record.ts";
import { parseProperties } from "../../../database/columns/message_text.ts";
import type { RangesAnswer, Sought } from "../../../database/requests/messages.ts";
import type { Unpacker } from "../../../database/requests/packing.ts";
import { repeatingFailedRead } from "../../errors/damage.ts";
import { boundOf, EXPIRY_SQL, IN_RANGE } from "./values.ts";

/**
 * The maximum number of topic ranges that one search of the topic index returns or loads. The
 * search must be short, because it runs on the writer thread and delays publishes.
 */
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

/** A range of topics, from `start` up to the start of the next range. */
interface SummarizedRange {
  readonly start: string;
  /** Undefined until it is built from the database. */
  summary: ValueSummary | undefined;
  topics: number;
}

/**
 * An in-memory index for a channel that keeps the latest value of each topic. It speeds up searches
 * by topic filter, offset and age. The sorted topics are divided into ranges. Each range has a
 * small summary, which shows whether a search can skip the range.
 *
 * The index uses about eight bytes per value. It is not stored on disk, because that would double
 * the pages that each publish writes.
 */
export class ValueRanges {
  #ranges: SummarizedRange[] = [];
  readonly #crowded = new Set<SummarizedRange>();

  constructor(private readonly channel: string, private readonly summary: StatementSync) {
    this.forget();
  }

  /** The index is rebuilt from the database on demand. */
  forget(): void {
    this.#ranges = [{ start: "", summary: undefined, topics: 0 }];
    this.#crowded.clear();
  }

  /** A rollback does not undo this, so the index can list messages that the database lacks. */
  set(row: Unpacker, offset: Offset, isNew: boolean): void {
    const { topic, properties } = row;
    const range = this.#ranges[this.#find(topic)];
    const expiry = properties?.includes('"messageExpiry"')
      ? parseProperties(properties).messageExpiry
      : undefined;
    range.summary?.addValue(offset, row.timestamp, row.payload.byteLength === 0, expiry);
    if (!isNew) return;
    range.summary?.addTopic(topic);
    if (++range.topics >= 2 * SUMMARY_VALUES - 1) this.#crowded.add(range);
  }

  /**
   * Call this between transactions.
   * @param values the number of topics that have a stored value. If the index has too many ranges
   * for this number, it is cleared and later rebuilt.
   */
  settle(values: number): void {
    // Deleted topics leave empty ranges behind, so start over when there are too many ranges.
    if (this.#ranges.length > 16 + values / 16) this.forget();
    for (const range of this.#crowded) {
      this.#crowded.delete(range);
      let at = this.#find(range.start);
      // The caller cannot repeat a failed read, because the range is off the list by then.
      const summarize = () => repeatingFailedRead(() => this.#summarize(at));
      for (let left = RANGES_AN_ANSWER; left > 0 && summarize(); left--) at++;
    }
  }

  /**
   * Takes a range of topic names, and returns the smaller ranges within it that may hold wanted
   * messages. The caller need not read the other topics from the database.
   *
   * One call does a limited amount of work. If it stops early, the result's field `rest` is the
   * range that it has not examined.
   * @param sought the search condition: a topic filter with a lowest offset, or age limits
   */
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
      // Refresh a summary that looks due, because its oldest value has usually been replaced by
      // now.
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

  /**
   * A range with too many topics is split in two.
   * @param at the range's position in the list of ranges
   * @return true if the range was split
   */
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

  #find(topic: string): number {
    const before = orderFor(topic);
    return bisect(1, this.#ranges.length, (i) => !before(topic, this.#ranges[i].start)) - 1;
  }
}
