import { BROADCAST_LOG } from "../../contract.ts";
import type { ChannelState } from "../../database/channel_state.ts";
import type { TimeAnswer } from "../../database/messages.ts";
import type { RowFields } from "../../database/packing.ts";
import { literalsOf } from "../../index/levels.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../../index/segment.ts";
import type { Wanted } from "../../index/selector.ts";
import type { Offset } from "../../record.ts";
import { rowsOf, type Runner, type Statement } from "../statement.ts";
import type { PostgresqlTransactions } from "../transactions.ts";

const CACHED_BYTES = 16 * 1024 * 1024;
/** Segments that one round trip brings, and that one transaction stores of a channel. */
const AT_ONCE = 32;
/** What one read may do on the event loop, in searches of a segment for a filter. */
export const WORK_A_READ = 1024;

const STRETCH = 'FROM records WHERE channel = $1 AND "offset" >= $2 AND "offset" < $3';

interface Growing {
  readonly segment: Segment;
  newest: bigint;
}

/** The index of the append channels by topic and by time, in the same segments as a file has. */
export class PostgresqlSegments {
  /** By number and store, in the order in which they were read. */
  readonly #cache = new Map<string, { readonly segment: Segment; readonly bytes: number }>();
  #cachedBytes = 0;
  /** By store, the last segments that began in this run: their topics need no read. */
  readonly #growing = new Map<number, Growing[]>();

  /** @param unsealed by store, the first segment that is not stored */
  constructor(
    private readonly states: readonly ChannelState[],
    private readonly unsealed: number[],
  ) {}

  /** These records have committed, from offset `first` on. */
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

  /** The times of a log's records are changing. */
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

  /** Statements that store complete segments. They ride in the next transaction, and cost no commit. */
  async seal(
    runner: Runner,
    stores: readonly number[],
  ): Promise<{ statements: Statement[]; committed(): void }> {
    const statements: Statement[] = [];
    const ends = new Map<number, number>();
    for (const store of stores) {
      const { channel, floor, next } = this.states[store];
      if (!isSegmented(this.states[store])) continue;
      const first = Math.max(segmentOf(floor), this.unsealed[store]);
      for (let number = first; number < Math.min(segmentOf(next), first + AT_ONCE); number++) {
        const { segment, newest } = await this.#complete(runner, store, number);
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

  /** Stores what a migration has left without segments. */
  async catchUp(transactions: PostgresqlTransactions): Promise<void> {
    for (;;) {
      const { statements, committed } = await this.seal(transactions, [...this.states.keys()]);
      if (statements.length === 0) return;
      await transactions.send(statements, []);
      committed();
    }
  }

  /** Offsets whose topics may match, and where the search goes on. */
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

  /** Looks into the first segment from `from` on that may have a record at or after `time`. */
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

/** The broadcast log is read by offsets alone. */
function isSegmented({ kind, channel }: ChannelState): boolean {
  return kind === "append" && channel !== BROADCAST_LOG;
}

/** Adds the records below `end` that a segment lacks. @return the newest time among them */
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
  // Another read may have added some of them meanwhile.
  for (let i = 0; i < offsets?.length; i++) {
    if (offsets[i] >= segment.end) segment.add(offsets[i], topics[i]);
  }
  segment.end = Math.max(segment.end, end);
  return BigInt(newest);
}
