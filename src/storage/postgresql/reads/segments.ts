import { BROADCAST_LOG } from "../../contract.ts";
import type { ChannelState } from "../../database/stores/channel_state.ts";
import type { TimeAnswer } from "../../database/requests/messages.ts";
import type { RowFields } from "../../database/requests/packing.ts";
import { literalsOf } from "../../index/levels.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../../index/segment.ts";
import type { Wanted } from "../../index/selector.ts";
import type { Offset } from "../../record.ts";
import { isCorruption } from "../client/failures.ts";
import { rowsOf, type Runner, type Statement } from "../client/statement.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";

const CACHED_BYTES = 16 * 1024 * 1024;
/**
 * The maximum number of index segments to fetch in one query, or to store per channel in one
 * transaction.
 */
const AT_ONCE = 32;
/**
 * The most index lookups that one read of messages may make, so that it does not block the event
 * loop. Checking one topic filter against one segment of the topic index counts as one lookup.
 */
export const WORK_A_READ = 1024;

const STRETCH = 'FROM records WHERE channel = $1 AND "offset" >= $2 AND "offset" < $3';

interface Growing {
  readonly segment: Segment;
  newest: bigint;
}

/**
 * Indexes the messages of `append` channels by topic and time. The index consists of segments, each
 * for a fixed range of offsets, in the same format as for SQLite storage.
 */
export class PostgresqlSegments {
  /**
   * The cached segments of the message index, keyed by segment number and channel. The segment that
   * was loaded first is evicted first.
   */
  readonly #cache = new Map<string, { readonly segment: Segment; readonly bytes: number }>();
  #cachedBytes = 0;
  /**
   * For each channel, the newest index segments, which are built in memory as messages are written.
   * Such a segment can be stored without reading its messages back from the database.
   */
  readonly #growing = new Map<number, Growing[]>();
  /** For a channel whose index has met damage, the offset from which it is tried again. */
  readonly #retryAt = new Map<number, Offset>();

  /**
   * @param unsealed for each channel, the number of the first segment that is not yet stored in the
   * database
   */
  constructor(
    private readonly states: readonly ChannelState[],
    private readonly unsealed: number[],
    private readonly damaged: (channel: string, error: unknown) => void,
  ) {}

  /**
   * @param unsealed for each new channel, the number of the first index segment that is not yet
   * stored in the database
   */
  addStores(unsealed: readonly number[]): void {
    for (const segment of unsealed) this.unsealed.push(segment);
  }

  /** `first` is the offset of the first message. */
  add(store: number, first: Offset, rows: readonly Pick<RowFields, "topic" | "timestamp">[]): void {
    if (!isSegmented(this.states[store])) return;
    const growing = this.#growing.get(store) ?? [];
    rows.forEach(({ topic, timestamp }, i) => {
      const offset = first + i;
      if (offset % SEGMENT_RECORDS === 0) {
        growing.push({ segment: new Segment(segmentOf(offset)), newest: 0n });
        if (growing.length > 2) growing.shift();
      }
      const last = growing.at(-1);
      if (last?.segment.end !== offset) return;
      last.segment.add(offset, topic);
      if (timestamp > last.newest) last.newest = timestamp;
    });
    this.#growing.set(store, growing);
  }

  /**
   * Called when the timestamps of the channel's messages are corrected after a jump of the system
   * clock.
   */
  restamp(store: number): void {
    this.#growing.delete(store);
  }

  async #complete(runner: Runner, store: number, number: number): Promise<Growing> {
    const end = (number + 1) * SEGMENT_RECORDS;
    const grown = this.#growing.get(store)?.find(({ segment }) => segment.end === end);
    if (grown !== undefined) return grown;
    const segment = new Segment(number);
    return { segment, newest: await fill(runner, this.states[store].channel, segment, end) };
  }

  /**
   * Returns the statements that store the finished segments of the message index. The caller adds
   * the statements to its next transaction, which saves a commit.
   */
  async seal(
    runner: Runner,
    stores: readonly number[],
  ): Promise<{ statements: Statement[]; committed(): void }> {
    const statements: Statement[] = [];
    const ends = new Map<number, number>();
    for (const store of stores) {
      const { channel, floor, next } = this.states[store];
      if (!isSegmented(this.states[store]) || next < (this.#retryAt.get(store) ?? 0)) continue;
      const first = Math.max(segmentOf(floor), this.unsealed[store]);
      for (let number = first; number < Math.min(segmentOf(next), first + AT_ONCE); number++) {
        const complete = await this.#complete(runner, store, number).catch((error) => {
          if (!isCorruption(error)) throw error;
          this.#retryAt.set(store, next + SEGMENT_RECORDS);
          this.damaged(channel, error);
        });
        if (complete === undefined) break;
        const { segment, newest } = complete;
        statements.push([
          "INSERT INTO saguin_segments VALUES ($1, $2, $3, $4)",
          channel,
          number,
          newest,
          segment.encode(),
        ]);
        ends.set(store, number + 1);
      }
    }
    return {
      statements,
      committed: () => ends.forEach((end, store) => this.unsealed[store] = end),
    };
  }

  /**
   * Builds and stores the missing parts of the topic and time index of messages, for example after
   * a migration from other storage.
   */
  async catchUp(transactions: PostgresqlTransactions): Promise<void> {
    for (;;) {
      const { statements, committed } = await this.seal(transactions, [...this.states.keys()]);
      if (statements.length === 0) return;
      await transactions.send(statements, []);
      committed();
    }
  }

  /**
   * Searches a channel's index for messages whose topics may match the topic filters. Returns their
   * offsets, and the offset at which to continue the search.
   */
  async candidates(
    runner: Runner,
    log: ChannelState,
    { from, filters, max }: Wanted,
  ): Promise<{ offsets: Offset[]; next: Offset; work: number }> {
    const literals = filters.map(literalsOf);
    const marks = new Uint8Array(SEGMENT_RECORDS);
    const offsets: Offset[] = [];
    const last = log.next;
    let work = 0;
    for (; from < last && work < WORK_A_READ; work += 1 + filters.length) {
      const end = Math.min(last, (segmentOf(from) + 1) * SEGMENT_RECORDS);
      const segment = await this.#get(runner, log, segmentOf(from), end);
      const { first } = segment;
      marks.fill(0);
      for (const each of literals) segment.mark(each, from - first, marks);
      for (let at = marks.indexOf(1); at >= 0 && first + at < end; at = marks.indexOf(1, at + 1)) {
        if (offsets.push(first + at) >= max) return { offsets, next: first + at + 1, work };
      }
      from = end;
    }
    return { offsets, next: from, work };
  }

  /**
   * Searches for the first message with a timestamp at or after `time`, starting at offset `from`.
   * One call searches a limited range of offsets. If no message is found, the result gives the
   * offset to continue from.
   */
  async firstAtOrAfter(
    runner: Runner,
    { channel, index, next }: ChannelState,
    time: bigint,
    from: Offset,
  ): Promise<TimeAnswer> {
    const unsealed = this.unsealed[index];
    const [reaching] = await rowsOf(
      runner,
      "SELECT segment FROM saguin_segments WHERE channel = $1 AND segment >= $2 AND newest >= $3 ORDER BY 1 LIMIT 1",
      channel,
      segmentOf(from),
      time,
    );
    const start = Math.max(from, (reaching?.[0] ?? unsealed) * SEGMENT_RECORDS);
    const end = Math.min(next, (segmentOf(start) + 1) * SEGMENT_RECORDS);
    const [row] = await rowsOf(
      runner,
      `SELECT "offset" ${STRETCH} AND timestamp >= $4 ORDER BY 1 LIMIT 1`,
      channel,
      start,
      end,
      time,
    );
    return { offset: row?.[0] ?? end, found: row !== undefined };
  }

  async #get(
    runner: Runner,
    { channel, index }: ChannelState,
    number: number,
    end: Offset,
  ): Promise<Segment> {
    const key = `${number} ${index}`;
    if (!this.#cache.has(key) && number < this.unsealed[index]) {
      const rows = await rowsOf(
        runner,
        `SELECT segment, levels FROM saguin_segments WHERE channel = $1 AND segment >= $2 ORDER BY 1 LIMIT ${AT_ONCE}`,
        channel,
        number,
      );
      for (const [number, levels] of rows) {
        this.#keep(`${number} ${index}`, Segment.decode(number, levels) ?? new Segment(number));
      }
    }
    const segment = this.#cache.get(key)?.segment ?? new Segment(number);
    if (segment.end >= end) return segment;
    await fill(runner, channel, segment, end);
    this.#keep(key, segment);
    return segment;
  }

  #keep(key: string, segment: Segment): void {
    this.#cachedBytes += segment.bytes - (this.#cache.get(key)?.bytes ?? 0);
    this.#cache.set(key, { segment, bytes: segment.bytes });
    for (const [key, { bytes }] of this.#cache) {
      if (this.#cachedBytes <= CACHED_BYTES) break;
      this.#cache.delete(key);
      this.#cachedBytes -= bytes;
    }
  }
}

/** The broadcast log is read only by offset. */
function isSegmented({ kind, channel }: ChannelState): boolean {
  return kind === "append" && channel !== BROADCAST_LOG;
}

/**
 * Adds a channel's newer messages to one segment of the topic index.
 * @return the newest timestamp among the messages that were read
 */
async function fill(
  runner: Runner,
  channel: string,
  segment: Segment,
  end: Offset,
): Promise<bigint> {
  const [[offsets, topics, newest]] = await rowsOf(
    runner,
    `SELECT json_agg("offset"), json_agg(topic), coalesce(max(timestamp), 0)
    FROM (SELECT "offset", topic, timestamp ${STRETCH} ORDER BY 1) AS stretch`,
    channel,
    segment.end,
    end,
  );
  // A concurrent read may have added some of these records already.
  for (let i = 0; i < offsets?.length; i++) {
    if (offsets[i] >= segment.end) segment.add(offsets[i], topics[i]);
  }
  segment.end = Math.max(segment.end, end);
  return BigInt(newest);
}
