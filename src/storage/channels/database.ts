/** The channels of a SQLite file or a PostgreSQL schema, of this release or an earlier one. */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { TABLE_OF_KIND } from "../database/columns/message_fields.ts";
import { readRanges } from "../sessions/acknowledged_ranges.ts";
import { StorageFailure, type StoreKind } from "../contract.ts";
import { TOPIC_COLUMN } from "../database/requests/packing.ts";
import { ERASED_TOPIC } from "../logs/erased.ts";
import { literalsOf } from "../index/levels.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../index/segment.ts";
import { matchesAny } from "../index/selector.ts";
import type { Offset, StoredRecord } from "../record.ts";
import type { StoredData } from "../contract/stored_data.ts";
import { SQLITE_SIZE } from "../sqlite/workers/bookkeeping/missing_records.ts";
import { PAGE_ROWS, StoredRows } from "./database_rows.ts";
import {
  type ChannelContents,
  type ChannelCounters,
  type ChannelData,
  type DamagedRecords,
  isOwnStore,
  OvertakenByRetention,
  type RecordOrDamage,
  type RecordSelection,
} from "./channel_data.ts";

/** Reading this many records that do not match costs about as much as another statement. */
const NEAR_RECORDS = 16;

const IN_RANGE = 'FROM records WHERE channel = $1 AND "offset" >= $2 AND "offset" < $3';

export class DatabaseChannels implements ChannelData {
  readonly #rows = new Map<StoreKind, Promise<StoredRows>>();

  /** @param tables those of the database, which has none before a broker's first start */
  constructor(private readonly data: StoredData, private readonly tables: readonly string[]) {}

  async names(): Promise<string[]> {
    if (!this.tables.includes("channels")) return [];
    const names = await this.data.select("SELECT name FROM channels ORDER BY name");
    return names.map(String).filter((name) => !isOwnStore(name));
  }

  async channel(name: string): Promise<ChannelCounters | undefined> {
    if (!this.tables.includes("channels")) return undefined;
    const [row] = await this.data.select(
      "SELECT kind, floor, next FROM channels WHERE name = $1",
      name,
    );
    if (row === undefined) return undefined;
    const kind = row[0] as StoreKind;
    const floor = Number(row[1]);
    const next = Number(row[2]);
    if (Object.hasOwn(TABLE_OF_KIND, kind) && floor >= 1 && floor <= next) {
      return { name, kind, floor, next };
    }
    throw new StorageFailure("failed", `the counters of channel ${name} are damaged`);
  }

  async contents(channel: ChannelCounters): Promise<ChannelContents> {
    const { name, kind } = channel;
    const [[records, bytes, first, last, from, to, empty]] = await this.data.select(
      kind === "append" ? LOG_CONTENTS : await this.#contentsByScan(TABLE_OF_KIND[kind]),
      name,
    );
    const isEmpty = Number(records) === 0;
    return {
      records: Number(records),
      deletions: kind === "latest" ? Number(empty) : 0,
      bytes: Number(bytes),
      offsets: isEmpty ? undefined : [Number(first), Number(last)],
      times: from === null || to === null ? undefined : [BigInt(`${from}`), BigInt(`${to}`)],
    };
  }

  async #contentsByScan(table: string): Promise<string> {
    const size = (await this.data.columns(table)).includes("size") ? "size" : SQLITE_SIZE;
    return `SELECT count(*), coalesce(sum(${size}), 0), min("offset"), max("offset"),
      min(nullif(timestamp, 0)), max(nullif(timestamp, 0)),
      count(CASE WHEN length(payload) = 0 THEN 1 END) FROM ${table} WHERE channel = $1`;
  }

  async positions({ name }: ChannelCounters) {
    const ranges = (await this.data.columns("positions")).includes("beyond") ? "beyond" : "NULL";
    const rows = await this.data.select(
      `SELECT reader, "offset", ${ranges} FROM positions WHERE channel = $1`,
      name,
    );
    return rows.map(([reader, offset, ranges]) => ({
      reader: String(reader),
      offset: Number(offset),
      ...readRanges(ranges),
    }));
  }

  async countValues({ name }: ChannelCounters, from: Offset): Promise<number> {
    const sql = 'SELECT count(*) FROM latest_values WHERE channel = $1 AND "offset" >= $2';
    return Number((await this.data.select(sql, name, from))[0][0]);
  }

  async subscriptions(): Promise<[string, string][]> {
    if (!this.tables.includes("sessions")) return [];
    // Only the oldest SQLite files lack the table.
    const sql = this.tables.includes("saguin_subscriptions")
      ? "SELECT client, filter FROM saguin_subscriptions"
      : "SELECT client, value ->> 'filter' FROM sessions, json_each(subscriptions)";
    return (await this.data.select(sql)).map(([client, filter]) => [`${client}`, `${filter}`]);
  }

  pages(channel: ChannelCounters, selection: RecordSelection): AsyncIterable<RecordOrDamage[]> {
    if (channel.kind === "append") return this.#log(channel.name, selection);
    if (channel.kind === "queue") return this.#jobs(channel.name, selection);
    return this.#values(channel.name, selection);
  }

  async *#log(name: string, selection: RecordSelection): AsyncGenerator<RecordOrDamage[]> {
    const table = await this.#rowsOf("append");
    const gone = (offset: Offset) => this.#missing(name, offset, offset + 1);
    for await (const [from, end] of this.#stretches(name, selection)) {
      const rows = await table.page(name, from, end);
      let start = 0;
      let expected = from;
      for (let at = 0; at <= rows.length; at++) {
        const found = rows[at]?.[0] ?? end;
        if (found > expected || at === rows.length) {
          yield* table.decoded(name, rows.slice(start, at), gone);
          start = at;
        }
        if (found > expected) yield [await this.#missing(name, expected, found)];
        expected = found + 1;
      }
    }
  }

  /** The floor only rises, so reading it after the records tells retention from damage. */
  async #missing(name: string, from: Offset, end: Offset): Promise<DamagedRecords> {
    const floor = (await this.channel(name))?.floor ?? end;
    if (floor > from) throw new OvertakenByRetention(from, floor);
    return { damage: `channel ${name} misses the records from offset ${from} to ${end - 1}` };
  }

  /** Yields ranges of at most a page, which cover all records that the topic index allows. */
  async *#stretches(name: string, { from, end, filters }: RecordSelection) {
    const literals = filters && [...filters, ERASED_TOPIC].map(literalsOf);
    for (let at = from; at < end; at = (segmentOf(at) + 1) * SEGMENT_RECORDS) {
      const first = segmentOf(at) * SEGMENT_RECORDS;
      const segment = literals && await this.#segment(name, segmentOf(at));
      const marks = new Uint8Array(SEGMENT_RECORDS);
      if (segment === undefined) marks.fill(1, at - first);
      else for (const each of literals!) segment.mark(each, at - first, marks);
      marks.fill(0, end - first);
      for (let start = marks.indexOf(1); start >= 0;) {
        let last = start;
        let next = start;
        while (next >= 0 && next - last <= NEAR_RECORDS && next - start < PAGE_ROWS) {
          last = next;
          next = marks.indexOf(1, next + 1);
        }
        yield [first + start, first + last + 1];
        start = next;
      }
    }
  }

  async #segment(name: string, number: number): Promise<Segment | undefined> {
    if (!this.tables.includes("saguin_segments")) return undefined;
    const sql = "SELECT levels FROM saguin_segments WHERE channel = $1 AND segment = $2";
    const levels = (await this.data.select(sql, name, number))[0]?.[0];
    return levels instanceof Uint8Array ? Segment.decode(number, levels) : undefined;
  }

  async *#jobs(name: string, { from, end }: RecordSelection): AsyncGenerator<RecordOrDamage[]> {
    const table = await this.#rowsOf("queue");
    for (let rows; (rows = await table.page(name, from, end)).length > 0;) {
      yield* table.decoded(name, rows);
      const last = rows.at(-1)![0];
      if (!(last >= from)) throw outOfOrder(name);
      from = last + 1;
    }
  }

  async *#values(name: string, { from, end, filters }: RecordSelection) {
    const table = await this.#rowsOf("latest");
    for (let after = "";;) {
      const rows = await table.page(name, after);
      const wanted = rows.filter(([offset, topic]) =>
        offset >= from && offset < end && (!filters || matchesAny(filters, `${topic}`))
      );
      yield* table.decoded(name, wanted);
      if (rows.length < PAGE_ROWS) return;
      const last = rows.at(-1)![TOPIC_COLUMN];
      if (typeof last !== "string" || last === after) throw outOfOrder(name);
      after = last;
    }
  }

  async firstAtOrAfter({ name, next }: ChannelCounters, time: Nanoseconds, from: Offset) {
    while (from < next) {
      const start = Math.max(from, await this.#reaching(name, time, from) * SEGMENT_RECORDS);
      from = Math.min(next, (segmentOf(start) + 1) * SEGMENT_RECORDS);
      const [found] = await this.data.select(
        `SELECT "offset" ${IN_RANGE} AND timestamp >= $4 ORDER BY "offset" LIMIT 1`,
        name,
        start,
        from,
        time,
      );
      if (found !== undefined) return Number(found[0]);
    }
    return next;
  }

  /** Returns the first segment that has such a time, or else the first that is not indexed. */
  async #reaching(name: string, time: Nanoseconds, from: Offset): Promise<number> {
    if (!this.tables.includes("saguin_segments")) return 0;
    const [[segment]] = await this.data.select(
      `SELECT coalesce(
        (SELECT min(segment) FROM saguin_segments WHERE channel = $1 AND segment >= $2 AND newest >= $3),
        (SELECT max(segment) + 1 FROM saguin_segments WHERE channel = $1), 0)`,
      name,
      segmentOf(from),
      time,
    );
    return Number(segment);
  }

  async value(channel: string, topic: string): Promise<StoredRecord | undefined> {
    if (!this.tables.includes("latest_values")) return undefined;
    const table = await this.#rowsOf("latest");
    const row = await table.one(channel, topic);
    const found = row && table.checked(channel, [row])[0];
    return found !== undefined && "message" in found ? found : undefined;
  }

  #rowsOf(kind: StoreKind): Promise<StoredRows> {
    return this.#rows.getOrInsertComputed(kind, () => StoredRows.open(this.data, kind));
  }

  [Symbol.asyncDispose](): PromiseLike<void> {
    return this.data[Symbol.asyncDispose]();
  }
}

const timeAt = (offset: string) =>
  `(SELECT nullif(timestamp, 0) FROM records WHERE channel = $1 AND "offset" = ${offset})`;

const LOG_CONTENTS = `SELECT next - floor, bytes, floor, next - 1, ${timeAt("floor")},
  ${timeAt("next - 1")} FROM channels WHERE name = $1`;

function outOfOrder(channel: string): StorageFailure {
  return new StorageFailure("failed", `the index of channel ${channel} is damaged`);
}
