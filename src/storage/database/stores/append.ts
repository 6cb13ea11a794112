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
} from "../../contract.ts";
import type { Wanted } from "../../index/selector.ts";
import type { Offset, StoredRecord } from "../../record.ts";
import type { MatchingAnswer, TimeAnswer, WindowAnswer } from "../requests/messages.ts";
import type { RecordPack } from "../requests/packing.ts";
import { MatchingReads } from "./matching_reads.ts";
import { DatabaseRecordStore } from "./record_store.ts";
import { clientOfReader, GROUP_START } from "../../sessions/readers.ts";
import { erased, isLost } from "../../logs/erased.ts";
import { inRanges, type OffsetRanges } from "../../logs/offset_ranges.ts";
import { deletedTimesIn, type DeletedTimesRow } from "../../notes/deleted_times.ts";
import { isOwnStore } from "../../channels/channel_data.ts";

const OFFSETS_PER_REMOVAL = 500;

/**
 * A message log in a database. It is used for `append` channels, for dead letters and for the
 * broadcast log.
 */
export class DatabaseAppend extends DatabaseRecordStore implements AppendStore {
  readonly kind = "append";

  /** Caches every stored position, so that finding the lowest needs no database read. */
  readonly positions = new Map<string, Offset>();

  readonly #matching = new MatchingReads((reads) => this.#readTogether(reads));

  /** Nobody searches the broker's own logs by time. */
  readonly #keepsTimes = !isOwnStore(this.channel);

  #hidden: OffsetRanges = [];

  async readFrom(offset: Offset, max: number, maxBytes: number): Promise<RecordPage | BelowFloor> {
    const { state } = this;
    // Answer from the cached counters if possible, so that a caught-up consumer causes no database
    // read.
    if (offset < state.floor) return { belowFloor: true, floor: state.floor };
    if (offset >= state.next) return { belowFloor: false, floor: state.floor, records: [] };
    const { floor, records } = await this.deps.reads.read<WindowAnswer>({
      op: "window",
      store: state.index,
      from: offset,
      max,
      maxBytes,
    });
    if (records === undefined) return { belowFloor: true, floor };
    const all = records.leftOut === undefined ? this.unpack(records) : await this.#whole(records);
    if (all === undefined) return this.readFrom(offset, max, maxBytes);
    if (this.channel !== BROADCAST_LOG) {
      return { belowFloor: false, floor, records: this.#withPlaceholders(all) };
    }
    // This log has gaps of its own, and its readers know no placeholders.
    const sound = all.filter(({ message }) => !isLost(message));
    if (sound.length > 0 || all.length === 0) return { belowFloor: false, floor, records: sound };
    return this.readFrom(all.at(-1)!.offset + 1, max, maxBytes);
  }

  /**
   * Returns undefined if a record with a large payload was deleted or erased in the meantime. The
   * caller must then repeat the read.
   */
  async #whole(pack: RecordPack): Promise<StoredRecord[] | undefined> {
    const page = this.unpack(pack);
    const lost = new Map<Offset, StoredRecord>();
    const found = await this.withLargePayloads(
      page,
      pack.leftOut!,
      async (large) => {
        const offsets = large.map(({ offset }) => offset);
        const whole = this.unpack(
          await this.deps.reads.read({ op: "records", store: this.state.index, offsets }),
        );
        for (const record of whole) if (isLost(record.message)) lost.set(record.offset, record);
        return whole;
      },
    );
    const records = found.map((record, i) => record ?? lost.get(page[i].offset));
    return records.every((record) => record !== undefined) ? records : undefined;
  }

  readMatching(
    from: Offset,
    filters: readonly string[],
    max: number,
    maxBytes: number,
    toErase?: boolean,
  ): Promise<Selection | BelowFloor> {
    return this.#matching.read({ from, filters, max, maxBytes, toErase });
  }

  async #readTogether(reads: readonly Wanted[]): Promise<(Selection | BelowFloor)[]> {
    const { floor, records, counts, nexts } = await this.deps.reads.read<MatchingAnswer>(
      { op: "matching", store: this.state.index, reads },
    );
    const all = records.leftOut === undefined ? this.unpack(records) : await this.#whole(records);
    if (all === undefined) return this.#readTogether(reads);
    // PostgreSQL learns the floor last, so even a read below it may have records in the answer.
    return counts.map((count) => all.splice(0, count)).map((own, i) =>
      reads[i].from < floor ? { belowFloor: true, floor } : {
        belowFloor: false,
        floor,
        records: reads[i].toErase ? own : this.#withoutHidden(own),
        next: nexts[i],
      }
    );
  }

  hide(ranges: OffsetRanges): void {
    this.#hidden = ranges;
  }

  #withPlaceholders(records: StoredRecord[]): StoredRecord[] {
    if (this.#hidden.length === 0) return records;
    return records.map(({ offset, message }) => (
      { offset, message: inRanges(this.#hidden, offset) ? erased(message) : message }
    ));
  }

  #withoutHidden(records: StoredRecord[]): StoredRecord[] {
    if (this.#hidden.length === 0) return records;
    return records.filter(({ offset }) => !inRanges(this.#hidden, offset));
  }

  async firstAtOrAfter(time: Nanoseconds, lowest: Offset = 0): Promise<TimeAnswer> {
    const { state } = this;
    for (let from = Math.max(lowest, state.floor); from < state.next;) {
      const answer = await this.deps.reads.read<TimeAnswer>(
        { op: "firstAtOrAfter", store: state.index, time, from },
      );
      if (answer.found) return answer;
      from = answer.offset;
    }
    return { offset: state.next, found: false };
  }

  async deletedTimes(): Promise<DeletedTimes | undefined> {
    const row = await this.deps.reads.read<DeletedTimesRow>({
      op: "deletedTimes",
      store: this.state.index,
    });
    return deletedTimesIn(this.channel, row, adjustForClockStep);
  }

  async trim(before: Nanoseconds, maxBytes: number | undefined, below?: Offset): Promise<Removed> {
    let removed = 0;
    let freed = 0;
    if (below !== undefined && below <= this.state.floor) return { removed, freed };
    if (!await this.#hasSomethingToTrim(before, maxBytes)) return { removed, freed };
    for (let more = true; more;) {
      const trimmed = await this.deps.writes.write<Removed & { readonly more: boolean }>(
        "maintenance",
        {
          op: "trimRecords",
          store: this.state.index,
          before,
          maxBytes,
          below,
          keepsTimes: this.#keepsTimes,
        },
      );
      removed += trimmed.removed;
      freed += trimmed.freed;
      more = trimmed.more;
    }
    return { removed, freed };
  }

  async #hasSomethingToTrim(
    before: Nanoseconds,
    maxBytes: number | undefined,
  ): Promise<boolean> {
    const { floor, next, bytes, index: store } = this.state;
    if (floor === next) return false;
    if (maxBytes !== undefined && bytes > maxBytes) return true;
    if (before === 0n) return false;
    const oldest = await this.deps.reads.read<Nanoseconds | undefined>({ op: "oldest", store });
    return oldest !== undefined && oldest !== 0n && oldest < before;
  }

  async removeMany(offsets: readonly Offset[], areHandled = false): Promise<Removed> {
    let removed = 0;
    let freed = 0;
    for (let at = 0; at < offsets.length; at += OFFSETS_PER_REMOVAL) {
      const part = offsets.slice(at, at + OFFSETS_PER_REMOVAL);
      const went = await this.deps.writes.write<Removed>(
        "maintenance",
        {
          op: "removeRecords",
          store: this.state.index,
          offsets: part,
          keepsTimes: this.#keepsTimes,
          areHandled,
        },
      );
      removed += went.removed;
      freed += went.freed;
    }
    return { removed, freed };
  }

  erase(offsets: readonly Offset[]): Promise<void> {
    return this.deps.writes.write("maintenance", {
      op: "eraseRecords",
      store: this.state.index,
      offsets,
    });
  }

  groupStart(): Offset {
    return this.positions.get(GROUP_START) ?? 0;
  }

  lowestPosition(): Offset {
    let lowest = 0;
    for (const [, offset] of this.readers()) {
      if (lowest === 0 || offset < lowest) lowest = offset;
    }
    return lowest;
  }

  readers(): Iterable<readonly [string, Offset]> {
    if (!this.positions.has(GROUP_START)) return this.positions;
    return this.positions.entries().filter(([reader]) => reader !== GROUP_START);
  }

  hasPosition(reader: string): boolean {
    return reader !== GROUP_START && this.positions.has(reader);
  }

  positionCount(): number {
    return this.positions.size - (this.positions.has(GROUP_START) ? 1 : 0);
  }

  async lowestPositions(max: number): Promise<readonly Position[]> {
    const lowest: readonly Position[] = await this.deps.reads.read({
      op: "lowestPositions",
      store: this.state.index,
      max: max + 1,
    });
    return lowest.filter(({ reader }) => reader !== GROUP_START).slice(0, max);
  }

  position(reader: string): Promise<Position | undefined> {
    if (reader === GROUP_START) return Promise.resolve(undefined);
    return this.deps.reads.read({ op: "position", store: this.state.index, reader });
  }

  async savePosition(position: Position, priority: Priority): Promise<void> {
    const { reader, offset } = position;
    await this.deps.writes.write(
      priority,
      { op: "savePosition", store: this.state.index, position },
      clientOfReader(reader),
    );
    this.positions.set(reader, offset);
  }

  async dropPosition(reader: string, priority: Priority): Promise<boolean> {
    if (reader === GROUP_START) return false;
    const dropped = await this.deps.writes.write<boolean>(
      priority,
      { op: "dropPosition", store: this.state.index, reader },
      clientOfReader(reader),
    );
    this.positions.delete(reader);
    return dropped;
  }
}
