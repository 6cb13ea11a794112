import type { DatabaseSync } from "node:sqlite";
import type { Nanoseconds } from "../../../../platform/time/clock.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../../../index/segment.ts";
import type { Offset } from "../../../record.ts";
import type { TimeAnswer } from "../../../database/requests/messages.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";
import { LARGE_PAYLOAD_BYTES } from "../../../database/requests/packing.ts";
import { ERASED_TOPIC } from "../../../logs/erased.ts";
import { topicPasses } from "../../checksums/checksum.ts";
import { RECORD_CHECKSUM } from "../../checksums/columns.ts";
import { LogGaps } from "./missing_records.ts";

/**
 * Each connection caches the topic index, which finds stored messages by topic. This is the size
 * limit of one cache. It is enough for about four million messages.
 */
const CACHED_BYTES = 16 * 1024 * 1024;

const STRETCH = "FROM records WHERE channel = ? AND offset >= ? AND offset < ?";

/** The checksum lies behind the payload, and the index is not worth reading a large one. */
const NEAR_CHECKSUM = `iif(length(payload) < ${LARGE_PAYLOAD_BYTES}, ${RECORD_CHECKSUM}, NULL)`;

const SQL = {
  // The result is a single row of JSON arrays, because one row per message costs five times as
  // much.
  topics: "SELECT json_group_array(offset) AS offsets, json_group_array(topic) AS topics, " +
    "json_group_array(checksum) AS checksums, CAST(coalesce(max(timestamp), 0) AS TEXT) AS newest " +
    "FROM (SELECT offset, CAST(topic AS TEXT) AS topic, timestamp, " +
    `CAST(${NEAR_CHECKSUM} AS INTEGER) AS checksum ${STRETCH} ORDER BY offset)`,
  firstAtOrAfter: `SELECT offset ${STRETCH} AND timestamp >= ? ORDER BY offset LIMIT 1`,
  last: `SELECT max(offset) AS offset ${STRETCH}`,
  select: "SELECT levels FROM saguin_segments WHERE channel = ? AND segment = ?",
  unsealed:
    "SELECT coalesce(max(segment) + 1, 0) AS segment FROM saguin_segments WHERE channel = ?",
  reaching: "SELECT segment FROM saguin_segments WHERE channel = ? AND segment >= ? " +
    "AND newest >= ? ORDER BY segment LIMIT 1",
  insert: "INSERT INTO saguin_segments (channel, segment, newest, levels) VALUES (?, ?, ?, ?)",
  drop: "DELETE FROM saguin_segments WHERE channel = ? AND segment < ?",
};

/**
 * Builds the newest segments of a channel's topic index in memory, as messages are written.
 * Building it here avoids reading the messages back from the database.
 *
 * A segment that began before startup, or that a rollback interrupted, is not available here. It
 * must be built from the database.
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
 * Indexes stored messages by topic and time, for `append` channels. The index is split into
 * segments, each for a fixed range of offsets. A segment is written once, when its range is full.
 * This is cheaper than a SQLite index, which would write one page per topic in every commit.
 *
 * Only the newest messages have no stored segment.
 */
export class SqliteSegments {
  readonly #sql: Statements<typeof SQL>;
  /**
   * The cached segments of the topic index, in the order in which they were loaded. The key is the
   * segment number and the channel name.
   */
  readonly #cache = new Map<string, Segment>();
  #cachedBytes = 0;

  constructor(database: DatabaseSync, private readonly gaps = new LogGaps(database)) {
    this.#sql = prepareAll(database, SQL);
  }

  /**
   * Stores up to `most` finished segments of a channel's message index, in the caller's
   * transaction. A segment is finished when all messages in its range of offsets have been written.
   * @return the number of finished segments that are still not stored
   */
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

  /**
   * If the segment stops before offset `end`, the missing messages are read and indexed first. The
   * result's `read` is the number of those messages. The caller must have a read transaction open.
   */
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

  /** Indexes only the records from `from` up to `end`, so that older damage is not read. */
  part(channel: string, number: number, from: Offset, end: Offset) {
    const segment = new Segment(number);
    segment.end = Math.max(segment.first, from);
    this.#fill(channel, segment, end);
    return { segment, read: SEGMENT_RECORDS };
  }

  /**
   * Searches for the first message with a timestamp at or after `time`, starting at offset `from`.
   * One call searches a limited range of offsets. If no message is found, the result gives the
   * offset to continue from.
   */
  firstAtOrAfter(channel: string, time: Nanoseconds, from: Offset): TimeAnswer {
    const reaching = this.#sql.reaching.get(channel, segmentOf(from), time)?.segment;
    const start = Math.max(from, Number(reaching ?? this.#unsealed(channel)) * SEGMENT_RECORDS);
    const end = (segmentOf(start) + 1) * SEGMENT_RECORDS;
    const row = this.#sql.firstAtOrAfter.get(channel, start, end, time);
    const offset = Number(row?.offset ?? end);
    // The message that is sought could be missing just before this one.
    const before = this.#sql.last.get(channel, start, offset)!.offset as Offset | null;
    this.gaps.demand(channel, before === null ? start : before + 1, offset);
    return { offset, found: row !== undefined };
  }

  #unsealed(channel: string): number {
    return this.#sql.unsealed.get(channel)!.segment as number;
  }

  /** @return the newest timestamp among the added messages */
  #fill(channel: string, segment: Segment, end: Offset): Nanoseconds {
    const row = this.#sql.topics.get(channel, segment.end, end) as Record<string, string>;
    const offsets: Offset[] = JSON.parse(row.offsets);
    const topics: string[] = JSON.parse(row.topics);
    this.gaps.demandAll(channel, segment.end, end, offsets);
    const checksums: (number | null)[] = JSON.parse(row.checksums);
    for (let i = 0; i < offsets.length; i++) {
      // Every reader looks for lost records, so none passes a garbled topic in silence.
      const isSound = checksums[i] === null || topicPasses(topics[i], checksums[i]!);
      segment.add(offsets[i], isSound ? topics[i] : ERASED_TOPIC);
    }
    segment.end = end;
    return BigInt(row.newest);
  }

  forgetAll(): void {
    this.#cache.clear();
    this.#cachedBytes = 0;
  }

  #forget(key: string, segment: Segment): void {
    this.#cache.delete(key);
    this.#cachedBytes -= segment.bytes;
  }
}
