import { inRanges, type OffsetRanges, unite } from "../../../storage/logs/offset_ranges.ts";
import { OffsetSet } from "../../../storage/logs/offset_set.ts";
import type { Offset } from "../../../storage/record.ts";
import { MOST_STRETCHES } from "../../../storage/sessions/acknowledged_ranges.ts";
import type { FilterProgress, PassedRecords } from "../../../storage/sessions/filter_progress.ts";
import { fitProgress } from "../../../storage/sessions/progress_room.ts";
import { inPartitions } from "../../../topics/partition.ts";
import { SubscriptionTree } from "../../../topics/tree.ts";

/** The room for passed filters in memory. Each replay may repeat the records of further ones. */
const KEPT_BYTES = 2 * 1024 * 1024;
const FILTER_OBJECT_BYTES = 128;

type FilterTopics = Omit<PassedRecords, "ranges">;

interface PassedTopics extends FilterTopics {
  ranges: OffsetRanges;
}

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
  /** The records that are still owed, whatever else is noted. */
  readonly unacknowledged = new Set<Offset>();
  readonly #starts = new Map<string, Offset>();
  readonly #passed = new Map<string, PassedTopics>();
  #passedBytes = 0;
  #index: SubscriptionTree<PassedTopics, PassedTopics> | undefined;
  /** The records that the session has had, whatever their topics. */
  readonly #had = new OffsetSet();

  constructor(stored: FilterProgress = {}) {
    for (const [filter, start] of stored.starts ?? []) this.setStart(filter, start);
    for (const each of stored.passed ?? []) {
      if (each.filter === "") this.noteHad(each.ranges);
      else this.notePassed(each, each.ranges);
    }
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
      this.#index?.add(filter, added, added);
    } else this.overflowed = true;
  }

  /** Returns the first offset from `offset` on that was not noted as passed for just these topics. */
  afterPassed(topics: FilterTopics, offset: Offset): Offset {
    for (const [from, to] of this.#passed.get(keyOf(topics))?.ranges ?? []) {
      if (from <= offset && offset < to) return to;
    }
    return offset;
  }

  noteUnacknowledged(offset: Offset): void {
    this.unacknowledged.add(offset);
    this.end = Math.max(this.end, offset + 1);
  }

  noteAcknowledged(offset: Offset): void {
    this.unacknowledged.delete(offset);
    this.noteHad([[offset, offset + 1]]);
  }

  noteHad(ranges: OffsetRanges): void {
    for (const [from, to] of ranges) this.#had.add(from, to);
    this.end = Math.max(this.end, ranges.at(-1)?.[1] ?? 0);
  }

  get hasRoomForOffsets(): boolean {
    return this.#had.ranges.length < MOST_STRETCHES;
  }

  /** Returns true if the record must not be sent again. An empty topic stands for an unknown one. */
  had(offset: Offset, topic: string): boolean {
    if (this.unacknowledged.has(offset)) return false;
    let found = this.#had.has(offset);
    if (found || topic === "" || this.#passed.size === 0) return found;
    if (this.#index === undefined) {
      this.#index = new SubscriptionTree();
      for (const each of this.#passed.values()) this.#index.add(each.filter, each, each);
    }
    this.#index.match(topic, ({ ranges, partitions }) => {
      found ||= inRanges(ranges, offset) && inPartitions(partitions, topic);
    });
    return found;
  }

  forgetBelow(lowest: Offset): void {
    for (const [filter, start] of this.#starts) if (start <= lowest) this.#starts.delete(filter);
    for (const each of this.unacknowledged) if (each < lowest) this.unacknowledged.delete(each);
    this.#had.forgetBelow(lowest);
    for (const [key, each] of this.#passed) {
      if (each.ranges[0][1] > lowest) continue;
      each.ranges = each.ranges.filter(([, to]) => to > lowest);
      if (each.ranges.length > 0) continue;
      this.#passed.delete(key);
      this.#passedBytes -= FILTER_OBJECT_BYTES + key.length;
      this.#index = undefined;
    }
  }

  /** @param isImplied returns true if the stored position says as much */
  toStore(isImplied: (passed: PassedRecords) => boolean): FilterProgress {
    const { progress, isCut } = fitProgress({
      starts: this.#starts.entries(),
      passed: this.#passed.values().filter((each) => !isImplied(each)),
      unacknowledged: this.unacknowledged,
      had: this.#had.ranges,
    });
    this.overflowed ||= isCut;
    return { ...progress, ...this.reached > 0 && { reached: this.reached } };
  }
}
