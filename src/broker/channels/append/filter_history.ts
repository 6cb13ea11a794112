import { Buffer } from "node:buffer";
import { inRanges, type OffsetRanges, unite } from "../../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../../storage/record.ts";
import { MOST_STRETCHES } from "../../../storage/sessions/acknowledged_ranges.ts";
import type { FilterProgress, PassedRecords } from "../../../storage/sessions/filter_progress.ts";
import { matches } from "../../../topics/filter.ts";
import { inPartitions } from "../../../topics/partition.ts";
import { SubscriptionTree } from "../../../topics/tree.ts";

/** The room for filters in a stored position. A restart may repeat the records of further ones. */
const STORED_BYTES = 64 * 1024;

/** The room for passed filters in memory. Each replay may repeat the records of further ones. */
const KEPT_BYTES = 2 * 1024 * 1024;
const FILTER_OBJECT_BYTES = 128;

/** More filters than these get an index. */
const SCANNED_FILTERS = 16;

type FilterTopics = Omit<PassedRecords, "ranges">;

interface PassedTopics extends FilterTopics {
  ranges: OffsetRanges;
}

export const EVERY_TOPIC: FilterTopics = { filter: "" };

export function keyOf({ filter, partitions }: FilterTopics): string {
  return partitions === undefined ? filter : `${filter}\0${partitions.count} ${partitions.indices}`;
}

/**
 * Says which records of a channel a session is not owed although its filters match them: those that it
 * has had, and those from before a filter's start. It is the form in memory of `FilterProgress`, and
 * knows neither the session nor the time.
 */
export class FilterHistory {
  /** It says nothing about the records from this offset on. */
  end: Offset = 0;
  /** How far the session had read before it went back. */
  reached: Offset = 0;
  /** True once something was left out for lack of room, in memory or in storage. */
  overflowed = false;
  readonly #starts = new Map<string, Offset>();
  readonly #passed = new Map<string, PassedTopics>();
  #passedBytes = 0;
  #index: SubscriptionTree<PassedTopics, PassedTopics> | undefined;
  readonly #unacknowledged = new Set<Offset>();
  readonly #acknowledged = new Set<Offset>();

  constructor(stored: FilterProgress = {}) {
    for (const [filter, start] of stored.starts ?? []) this.setStart(filter, start);
    for (const each of stored.passed ?? []) this.notePassed(each, each.ranges);
    for (const offset of stored.unacknowledged ?? []) this.noteUnacknowledged(offset);
    for (const offset of stored.acknowledged ?? []) this.noteAcknowledged(offset);
    this.noteReached(stored.reached ?? 0);
  }

  get hasStarts(): boolean {
    return this.#starts.size > 0;
  }

  startOf(filter: string): Offset {
    return this.#starts.get(filter) ?? 0;
  }

  setStart(filter: string, start: Offset): void {
    this.#starts.set(filter, start);
    this.end = Math.max(this.end, start);
  }

  dropStart(filter: string): void {
    this.#starts.delete(filter);
  }

  noteReached(offset: Offset): void {
    this.reached = Math.max(this.reached, offset);
    this.end = Math.max(this.end, offset);
  }

  notePassed({ filter, partitions }: FilterTopics, ranges: OffsetRanges): void {
    const key = keyOf({ filter, partitions });
    const known = this.#passed.get(key);
    ranges = unite(known?.ranges ?? [], ranges).slice(0, MOST_STRETCHES);
    if (ranges.length === 0) return;
    this.end = Math.max(this.end, ranges.at(-1)![1]);
    if (known !== undefined) known.ranges = ranges;
    else if (this.#passedBytes < KEPT_BYTES) {
      const added = { filter, ...partitions && { partitions }, ranges };
      this.#passed.set(key, added);
      this.#passedBytes += FILTER_OBJECT_BYTES + key.length;
      if (filter !== "") this.#index?.add(filter, added, added);
    } else this.overflowed = true;
  }

  /** Returns the first offset from `offset` on that was not noted as passed for just these topics. */
  afterPassed(topics: FilterTopics, offset: Offset): Offset {
    for (const [from, to] of this.#passed.get(keyOf(topics))?.ranges ?? []) {
      if (from <= offset && offset < to) return to;
    }
    return offset;
  }

  get unacknowledged(): ReadonlySet<Offset> {
    return this.#unacknowledged;
  }

  noteUnacknowledged(offset: Offset): void {
    this.#unacknowledged.add(offset);
    this.end = Math.max(this.end, offset + 1);
  }

  /** Returns false if the record was not noted as unacknowledged. */
  dropUnacknowledged(offset: Offset): boolean {
    return this.#unacknowledged.delete(offset);
  }

  noteAcknowledged(offset: Offset): void {
    this.#unacknowledged.delete(offset);
    this.#acknowledged.add(offset);
    this.end = Math.max(this.end, offset + 1);
  }

  /** Returns true if the record must not be sent again. An empty topic stands for an unknown one. */
  had(offset: Offset, topic: string): boolean {
    if (this.#unacknowledged.has(offset)) return false;
    if (this.#acknowledged.has(offset) || this.afterPassed(EVERY_TOPIC, offset) > offset) {
      return true;
    }
    if (topic === "") return false;
    const has = ({ ranges, partitions }: PassedTopics) =>
      inRanges(ranges, offset) && inPartitions(partitions, topic);
    if (this.#passed.size <= SCANNED_FILTERS) {
      return this.#passed.values().some((each) => has(each) && matches(each.filter, topic));
    }
    let found = false;
    this.#indexed().match(topic, (each) => found ||= has(each));
    return found;
  }

  #indexed(): SubscriptionTree<PassedTopics, PassedTopics> {
    if (this.#index !== undefined) return this.#index;
    const index = this.#index = new SubscriptionTree<PassedTopics, PassedTopics>();
    for (const each of this.#passed.values()) {
      if (each.filter !== "") index.add(each.filter, each, each);
    }
    return index;
  }

  forgetBelow(lowest: Offset): void {
    for (const [filter, start] of this.#starts) if (start <= lowest) this.#starts.delete(filter);
    for (const offsets of [this.#unacknowledged, this.#acknowledged]) {
      for (const offset of offsets) if (offset < lowest) offsets.delete(offset);
    }
    for (const [key, each] of this.#passed) {
      if (each.ranges[0][1] > lowest) continue;
      each.ranges = each.ranges.filter(([, to]) => to > lowest);
      if (each.ranges.length > 0) continue;
      this.#passed.delete(key);
      this.#passedBytes -= FILTER_OBJECT_BYTES + key.length;
      this.#index = undefined;
    }
  }

  /**
   * What does not fit is left out in such a way that a restart repeats records, and skips none.
   * @param isImplied returns true if the stored position says as much
   */
  toStore(isImplied: (passed: PassedRecords) => boolean): FilterProgress {
    const unacknowledged = ascending(this.#unacknowledged);
    const [sureBelow = Infinity] = unacknowledged.splice(MOST_STRETCHES);
    let room = STORED_BYTES;
    const fitting = <T>(items: Iterable<T>) => {
      const taken: T[] = [];
      for (const item of items) {
        if ((room -= Buffer.byteLength(JSON.stringify(item))) < 0) break;
        taken.push(item);
      }
      return taken;
    };
    const starts = fitting(
      this.#starts.entries().map(([filter, start]) =>
        [filter, Math.min(start, sureBelow)] as const
      ),
    );
    const passed = fitting(
      this.#passed.values().filter((each) => each.ranges[0][0] < sureBelow && !isImplied(each))
        .map((each) => ({ ...each, ranges: within(each.ranges, 0, sureBelow) })),
    );
    this.overflowed ||= room < 0 || sureBelow < Infinity ||
      this.#acknowledged.size > MOST_STRETCHES;
    const acknowledged = ascending(this.#acknowledged).slice(0, MOST_STRETCHES);
    return {
      ...starts.length > 0 && { starts },
      ...passed.length > 0 && { passed },
      ...unacknowledged.length > 0 && { unacknowledged },
      ...acknowledged.length > 0 && { acknowledged },
      ...this.reached > 0 && { reached: this.reached },
    };
  }
}

function ascending(offsets: Iterable<Offset>): Offset[] {
  return [...offsets].sort((a, b) => a - b);
}

export function within(ranges: OffsetRanges, start: Offset, end = Infinity): OffsetRanges {
  return ranges.map(([from, to]) => [Math.max(from, start), Math.min(to, end)] as const)
    .filter(([from, to]) => from < to);
}
