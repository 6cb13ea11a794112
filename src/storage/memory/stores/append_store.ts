import { erased, ERASED_SIZE } from "../../logs/erased.ts";
import { adjustForClockStep, type Nanoseconds } from "../../../platform/time/clock.ts";
import {
  type AppendStore,
  type BelowFloor,
  BROADCAST_LOG,
  type DeletedTimes,
  type Position,
  type Priority,
  type RecordPage,
  type Removed,
  type Selection,
  StorageFailure,
} from "../../contract.ts";
import { GROUP_START } from "../../sessions/readers.ts";
import { FirstFew } from "../../../platform/first_few.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../../index/segment.ts";
import { select } from "../../index/selector.ts";
import { ByteWriter } from "../../snapshot/encoding/byte_writer.ts";
import { encodeRecord } from "../../snapshot/encoding/encode.ts";
import { PackedRecords } from "../../snapshot/encoding/packed_records.ts";
import {
  type BorrowedMessage,
  type Headers,
  NO_HEADERS,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../../record.ts";
import { MemoryStore, overBound } from "./memory_store.ts";
import { RecordList } from "./record_list.ts";
import type { ChannelSnapshot } from "../state.ts";
import { ENTRIES_A_TURN, nextTurn } from "./scan_pause.ts";
import type { DeletedRecords } from "../../notes/deleted_times.ts";
import type { ByteCount } from "./byte_count.ts";
import type { MemoryDeletedTimes } from "./deleted_times.ts";
import { withProgressUpTo } from "../../sessions/progress_bounds.ts";

const encoded = new ByteWriter();

/** A log in memory, for `append` channels, dead letters and the broadcast log. */
export class MemoryAppendStore extends MemoryStore implements AppendStore {
  readonly kind = "append";
  /** The older records, encoded to save memory. Any newer ones are objects in `#records`. */
  #packed = PackedRecords.none();
  #records = new RecordList<StoredRecord>();
  #index = this.#newIndex();
  #bytes = 0;
  #maxBytes: number | undefined;
  #positions = new Map<string, Position>();

  /** The broadcast log's records are removed in any order, so they are kept as objects. */
  readonly #isLog = this.channel === BROADCAST_LOG;
  /** The offset of the first record that was stored since the broker started. */
  #firstNew: Offset = 0;

  constructor(channel: string, count: ByteCount, private readonly deleted: MemoryDeletedTimes) {
    super(channel, count);
  }

  deletedTimes(): Promise<DeletedTimes | undefined> {
    return Promise.resolve(this.deleted.of(this.channel, this.floorOffset));
  }

  bytes(): number {
    return this.#bytes;
  }

  setMaxBytes(bytes: number | undefined): void {
    this.#maxBytes = bytes;
  }

  refusal(bytes: number, pending: number): StorageFailure | undefined {
    if (this.#maxBytes === undefined || this.#bytes + pending + bytes <= this.#maxBytes) {
      return undefined;
    }
    return overBound(this.channel, this.#maxBytes);
  }

  growth(_message: BorrowedMessage, bytes: number): number {
    return bytes;
  }

  put<M extends BorrowedMessage>(message: M, bytes: number): StoredRecord<M> {
    const record = { offset: this.nextOffset++, message };
    this.#keep(record, bytes);
    if (this.nextOffset % SEGMENT_RECORDS === 0 && !this.#isLog) {
      this.#index.segment(segmentOf(record.offset), this.nextOffset);
    }
    return record;
  }

  #keep(record: StoredRecord<BorrowedMessage>, bytes: number): void {
    if (this.#isLog) this.count.track(record.message);
    if (this.#isLog || this.#records.length > 0) {
      this.#records.push({ offset: record.offset, message: ownedMessage(record.message) });
    } else {
      encodeRecord(encoded, record);
      this.#packed.push(encoded.written(), this.#bytes);
      encoded.clear();
    }
    this.#bytes += bytes;
  }

  readFrom(offset: Offset, max: number, maxBytes: number): Promise<RecordPage | BelowFloor> {
    const floor = this.floorOffset;
    if (offset < floor) return Promise.resolve({ belowFloor: true, floor });
    const records: StoredRecord[] = [];
    let bytes = 0;
    if (offset < this.nextOffset && max > 0) {
      this.#walk(offset, (record) => {
        bytes += recordSize(record.message);
        if (bytes > maxBytes && records.length > 0) return false;
        records.push(record);
        return records.length < max;
      });
    }
    return Promise.resolve({ belowFloor: false, floor, records });
  }

  async readMatching(
    from: Offset,
    filters: readonly string[],
    max: number,
    maxBytes: number,
  ): Promise<Selection | BelowFloor> {
    const floor = this.floorOffset;
    if (from < floor) return { belowFloor: true, floor };
    const { rows: records, next } = select<StoredRecord>(
      {
        end: this.nextOffset,
        segment: (number, end) => this.#index.segment(number, end),
        walk: (from, end, visit) =>
          this.#walk(from, (record) => {
            const { offset, message } = record;
            return offset < end && visit(record, offset, message.topic, recordSize(message));
          }),
      },
      { from, filters, max, maxBytes },
    );
    // A long search takes many calls, so yield to the event loop between them.
    if (records.length < max && next < this.nextOffset && next - from >= SEGMENT_RECORDS) {
      await nextTurn();
    }
    return { belowFloor: false, floor, records, next };
  }

  async firstAtOrAfter(
    time: Nanoseconds,
    lowest: Offset = 0,
  ): Promise<{ readonly offset: Offset; readonly found: boolean }> {
    let looked = 0;
    for (let from = lowest; (from = Math.max(from, this.floorOffset)) < this.nextOffset;) {
      const end = Math.min(this.nextOffset, (segmentOf(from) + 1) * SEGMENT_RECORDS);
      const { newest, read } = this.#index.segment(segmentOf(from), end);
      let found: Offset | undefined;
      if (newest >= time) {
        this.#walkHeads(from, (offset, timestamp) => {
          if (timestamp >= time && timestamp !== 0n) found = offset;
          return found === undefined && offset < end;
        });
      }
      if (found !== undefined) return { offset: found, found: true };
      from = end;
      if ((looked += read) < ENTRIES_A_TURN) continue;
      looked = 0;
      await nextTurn();
    }
    return { offset: this.nextOffset, found: false };
  }

  /** Corrects the timestamps and discards the time index after the wall clock has jumped. */
  restamp(): void {
    this.#packed.restamp(this.#firstNew);
    this.#index = this.#newIndex();
  }

  #newIndex(): LogIndex {
    return new LogIndex((from, visit) => this.#walkHeads(from, visit));
  }

  #walkHeads(...[from, visit]: Parameters<HeadWalk>): void {
    let more = true;
    this.#packed.walkHeads(
      from,
      (offset, time, topic) => more = visit(offset, adjustForClockStep(time), topic),
    );
    if (!more) return;
    this.#records.walk(
      from,
      ({ offset, message }) => visit(offset, adjustForClockStep(message.timestamp), message.topic),
    );
  }

  trim(before: Nanoseconds, maxBytes: number | undefined, below = Infinity): Promise<Removed> {
    const times = this.deleted.begin(this.channel);
    let removed = 0;
    let freed = 0;
    for (;;) {
      const timestamp = this.#firstTime();
      if (timestamp === undefined || this.#firstOffset >= below) break;
      const tooOld = timestamp !== 0n && adjustForClockStep(timestamp) < before;
      const tooMany = maxBytes !== undefined && this.#bytes - freed > maxBytes;
      if (!tooOld && !tooMany) break;
      const headers = times?.areDeadLetters ? this.#firstHeaders() : NO_HEADERS;
      times?.add({ timestamp: adjustForClockStep(timestamp), headers });
      freed += this.#shift();
      removed++;
    }
    if (removed > 0) this.#gone(removed, freed, times);
    return Promise.resolve({ removed, freed });
  }

  get #firstOffset(): Offset {
    return this.#packed.first ?? this.#records.first()?.offset ?? this.nextOffset;
  }

  #firstTime(): Nanoseconds | undefined {
    if (this.#packed.length > 0) return this.#packed.firstTime();
    return this.#records.first()?.message.timestamp;
  }

  #firstHeaders(): Headers {
    let headers = NO_HEADERS;
    this.#walk(this.#firstOffset, ({ message }) => {
      headers = message.headers;
      return false;
    });
    return headers;
  }

  /** Removes the first record and returns its size. */
  #shift(): number {
    if (this.#packed.length === 0) return this.#discharge(this.#records.shift()!);
    const bytes = this.#packed.shift();
    this.count.adjust(-bytes);
    return bytes;
  }

  /** Subtracts a removed record from the provider's count, and returns its size. */
  #discharge({ message }: StoredRecord): number {
    const bytes = recordSize(message);
    this.count.adjust(-bytes);
    if (this.#isLog) this.count.track(undefined, message);
    return bytes;
  }

  #walk(from: Offset, visit: (record: StoredRecord) => boolean): void {
    let more = true;
    this.#packed.walk(from, (record) => more = visit(record));
    if (more) this.#records.walk(from, visit);
  }

  removeMany(offsets: readonly Offset[], areHandled = false): Promise<Removed> {
    return Promise.resolve(this.take(offsets, areHandled));
  }

  erase(offsets: readonly Offset[]): Promise<void> {
    if (this.#packed.last !== undefined) this.#unpack();
    for (const offset of offsets) {
      const record = this.#records.get(offset);
      if (record === undefined) continue;
      this.#records.replace({ offset, message: erased(record.message) });
      this.#bytes -= this.#discharge(record) - ERASED_SIZE;
      this.count.adjust(ERASED_SIZE);
    }
    return Promise.resolve();
  }

  take(offsets: readonly Offset[], areHandled = false): Removed {
    const times = this.deleted.begin(this.channel, areHandled);
    let removed = 0;
    let freed = 0;
    const { last } = this.#packed;
    if (last !== undefined && offsets.some((offset) => offset <= last)) this.#unpack();
    for (const offset of offsets) {
      const record = this.#records.remove(offset);
      if (record === undefined) continue;
      const { timestamp, headers } = record.message;
      times?.add({ timestamp: adjustForClockStep(timestamp), headers });
      removed++;
      freed += this.#discharge(record);
    }
    if (removed > 0) this.#gone(removed, freed, times);
    return { removed, freed };
  }

  /** Decodes all records, because the packed form allows removal only from the front. */
  #unpack(): void {
    const records = new RecordList<StoredRecord>();
    this.#walk(0, (record) => {
      records.push(record);
      return true;
    });
    this.#packed = PackedRecords.none();
    this.#records = records;
  }

  #gone(removed: number, freed: number, times: DeletedRecords | undefined): void {
    this.#bytes -= freed;
    const floor = this.#firstOffset;
    if (times !== undefined && floor === this.floorOffset + removed) {
      this.deleted.keep(this.channel, times, this.floorOffset, floor);
    }
    this.#index.drop(this.floorOffset, floor);
    this.floorOffset = floor;
  }

  groupStart(): Offset {
    return this.#positions.get(GROUP_START)?.offset ?? 0;
  }

  #readerPositions(): IteratorObject<Position> {
    return this.#positions.values().filter(({ reader }) => reader !== GROUP_START);
  }

  lowestPosition(): Offset {
    let lowest = 0;
    for (const { offset } of this.#readerPositions()) {
      if (lowest === 0 || offset < lowest) lowest = offset;
    }
    return lowest;
  }

  readers(): Iterable<readonly [string, Offset]> {
    return this.#readerPositions().map(({ reader, offset }) => [reader, offset] as const);
  }

  hasPosition(reader: string): boolean {
    return reader !== GROUP_START && this.#positions.has(reader);
  }

  positionCount(): number {
    return this.#positions.size - (this.#positions.has(GROUP_START) ? 1 : 0);
  }

  lowestPositions(max: number): Promise<readonly Position[]> {
    const lowest = new FirstFew<Position>(
      max,
      (a, b) => a.offset - b.offset || (a.reader < b.reader ? -1 : 1),
    );
    for (const position of this.#readerPositions()) lowest.add(position);
    return Promise.resolve(lowest.values());
  }

  position(reader: string): Promise<Position | undefined> {
    if (reader === GROUP_START) return Promise.resolve(undefined);
    return Promise.resolve(this.#positions.get(reader));
  }

  savePosition(position: Position, _priority: Priority): Promise<void> {
    const { reader, offset } = position;
    if (offset > this.nextOffset) {
      // A position past the end of the log would make the snapshot fail to load.
      return Promise.reject(
        new StorageFailure(
          "failed",
          `${reader} would stand at ${offset} in ${this.channel}, past its end ${this.nextOffset}`,
        ),
      );
    }
    this.#positions.set(position.reader, position);
    return Promise.resolve();
  }

  dropPosition(reader: string, _priority: Priority): Promise<boolean> {
    return Promise.resolve(reader !== GROUP_START && this.#positions.delete(reader));
  }

  /** Returns the number of positions deleted. */
  sweepPositions(ended: (position: Position) => boolean): number {
    let dropped = 0;
    for (const [reader, position] of this.#positions) {
      if (!ended(position)) continue;
      this.#positions.delete(reader);
      dropped++;
    }
    return dropped;
  }

  copy(): ChannelSnapshot {
    return {
      name: this.channel,
      kind: this.kind,
      next: this.nextOffset,
      floor: this.floorOffset,
      packed: this.#packed.copy(),
      records: this.#records.toArray(),
      jobs: [],
      positions: [...this.#positions.values()],
      holds: this.holds(),
    };
  }

  override restore(state: ChannelSnapshot): void {
    super.restore(state);
    this.#packed = state.packed ?? this.#packed;
    this.#firstNew = state.next;
    this.#bytes = this.#packed.bytes;
    this.count.adjust(this.#bytes);
    for (const record of state.records) {
      const bytes = recordSize(record.message);
      this.#keep(record, bytes);
      this.count.adjust(bytes);
    }
    for (const position of state.positions) {
      this.#positions.set(position.reader, withProgressUpTo(position, state.next));
    }
  }
}

/** Visits the records of a log from offset `from` on, until `visit` returns false. */
type HeadWalk = (
  from: Offset,
  visit: (offset: Offset, time: Nanoseconds, topic: string) => boolean,
) => void;

/** Finds a log's records by topic and time. Each segment is built on first use. */
class LogIndex {
  readonly #known = new Map<number, { readonly segment: Segment; newest: Nanoseconds }>();

  constructor(private readonly walk: HeadWalk) {}

  /** First adds any missing records before `end` to the segment. `read` is their number. */
  segment(number: number, end: Offset): { segment: Segment; newest: Nanoseconds; read: number } {
    const known = this.#known.get(number) ?? { segment: new Segment(number), newest: 0n };
    const { segment } = known;
    const read = Math.max(0, end - segment.end);
    if (read > 0) {
      this.#known.set(number, known);
      this.walk(segment.end, (offset, time, topic) => {
        if (offset >= end) return false;
        segment.add(offset, topic);
        if (time > known.newest) known.newest = time;
        return true;
      });
      segment.end = end;
    }
    return { segment, newest: known.newest, read };
  }

  /** Call this after removing the records from `from` up to `end`. The segment of `end` is kept. */
  drop(from: Offset, end: Offset): void {
    for (let number = segmentOf(from); number < segmentOf(end); number++) {
      this.#known.delete(number);
    }
  }
}
