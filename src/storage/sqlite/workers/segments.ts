import type { DatabaseSync } from "node:sqlite";
import type { Nanoseconds } from "../../../platform/clock.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../../index/segment.ts";
import type { Offset } from "../../record.ts";
import type { TimeAnswer } from "../../database/messages.ts";
import { prepareAll, type Statements } from "./connection.ts";

/** What a connection keeps of the segments it has read: those of some four million records. */
const CACHED_BYTES = 16 * 1024 * 1024;

const STRETCH = "FROM records WHERE channel = ? AND offset >= ? AND offset < ?";

const SQL = {
  // One row for all of them: a row each costs five times as much.
  topics: "SELECT json_group_array(offset) AS offsets, json_group_array(topic) AS topics, " +
    "CAST(coalesce(max(timestamp), 0) AS TEXT) AS newest " +
    `FROM (SELECT offset, topic, timestamp ${STRETCH} ORDER BY offset)`,
  firstAtOrAfter: `SELECT offset ${STRETCH} AND timestamp >= ? ORDER BY offset LIMIT 1`,
  select: "SELECT levels FROM saguin_segments WHERE channel = ? AND segment = ?",
  unsealed:
    "SELECT coalesce(max(segment) + 1, 0) AS segment FROM saguin_segments WHERE channel = ?",
  reaching: "SELECT segment FROM saguin_segments WHERE channel = ? AND segment >= ? " +
    "AND newest >= ? ORDER BY segment LIMIT 1",
  insert: "INSERT INTO saguin_segments (channel, segment, newest, levels) VALUES (?, ?, ?, ?)",
  drop: "DELETE FROM saguin_segments WHERE channel = ? AND segment < ?",
};

/**
 * The segments of a channel as the writer adds their records, which spares reading those back. One whose
 * beginning was not seen, or that a rollback has touched, is not here.
 */
export class FormingSegments {
  #forming: { readonly segment: Segment; newest: Nanoseconds }[] = [];

  add(offset: Offset, topic: string, time: Nanoseconds): void {
    if (offset % SEGMENT_RECORDS === 0) {
      this.#forming = [...this.#forming.slice(-1), {
        segment: new Segment(segmentOf(offset)),
        newest: 0n,
      }];
    }
    const last = this.#forming.at(-1);
    if (last === undefined) return;
    last.segment.add(offset, topic);
    if (time > last.newest) last.newest = time;
  }

  get(number: number): { readonly segment: Segment; readonly newest: Nanoseconds } | undefined {
    return this.#forming.find(({ segment }) => segmentOf(segment.first) === number);
  }

  forget(): void {
    this.#forming = [];
  }
}

/**
 * The index of the append channels of a file, by topic and by time. A segment is written once, when its
 * last record is: an index of SQLite's would write a page for each topic of each commit. Those of a channel
 * are stored without gaps from its floor on, and what lies above them is read from the records.
 */
export class SqliteSegments {
  readonly #sql: Statements<typeof SQL>;
  /** By number and channel, in the order in which they were read. */
  readonly #cache = new Map<string, Segment>();
  #cachedBytes = 0;

  constructor(database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL);
  }

  /** Stores up to `most` segments that are complete, in the caller's transaction. @return how many are left */
  seal(
    channel: string,
    floor: Offset,
    next: Offset,
    most: number,
    forming?: FormingSegments,
  ): number {
    let number = Math.max(segmentOf(floor), this.#unsealed(channel));
    for (; number < segmentOf(next) && most > 0; number++, most--) {
      const formed = forming?.get(number);
      const segment = formed?.segment ?? new Segment(number);
      const newest = formed?.newest ??
        this.#fill(channel, segment, segment.first + SEGMENT_RECORDS);
      this.#sql.insert.run(channel, number, newest, segment.encode());
    }
    return segmentOf(next) - number;
  }

  dropBelow(channel: string, floor: Offset): void {
    this.#sql.drop.run(channel, segmentOf(floor));
  }

  /** `IndexedLog.segment`, in the caller's read transaction. */
  get(channel: string, number: number, end: Offset): { segment: Segment; read: number } {
    const key = `${number} ${channel}`;
    const known = this.#cache.get(key);
    if (known !== undefined && known.end >= end) return { segment: known, read: 0 };
    if (known !== undefined) this.#forget(key, known);
    const stored = this.#sql.select.get(channel, number)?.levels as Uint8Array | undefined;
    const segment = (stored && Segment.decode(number, stored)) ?? known ?? new Segment(number);
    const read = Math.max(0, end - segment.end);
    if (read > 0) this.#fill(channel, segment, end);
    this.#cache.set(key, segment);
    this.#cachedBytes += segment.bytes;
    for (const [key, oldest] of this.#cache) {
      if (this.#cachedBytes <= CACHED_BYTES) break;
      this.#forget(key, oldest);
    }
    return { segment, read };
  }

  /** Looks into the first segment from `from` on that may have a record at or after `time`. */
  firstAtOrAfter(channel: string, time: Nanoseconds, from: Offset): TimeAnswer {
    const reaching = this.#sql.reaching.get(channel, segmentOf(from), time)?.segment;
    const start = Math.max(from, Number(reaching ?? this.#unsealed(channel)) * SEGMENT_RECORDS);
    const end = (segmentOf(start) + 1) * SEGMENT_RECORDS;
    const row = this.#sql.firstAtOrAfter.get(channel, start, end, time);
    return { offset: Number(row?.offset ?? end), found: row !== undefined };
  }

  #unsealed(channel: string): number {
    return this.#sql.unsealed.get(channel)!.segment as number;
  }

  /** Adds the records below `end` that a segment lacks. @return the newest time among them */
  #fill(channel: string, segment: Segment, end: Offset): Nanoseconds {
    const row = this.#sql.topics.get(channel, segment.end, end) as Record<string, string>;
    const offsets: Offset[] = JSON.parse(row.offsets);
    const topics: string[] = JSON.parse(row.topics);
    for (let i = 0; i < offsets.length; i++) segment.add(offsets[i], topics[i]);
    segment.end = end;
    return BigInt(row.newest);
  }

  #forget(key: string, segment: Segment): void {
    this.#cache.delete(key);
    this.#cachedBytes -= segment.bytes;
  }
}
