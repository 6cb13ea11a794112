/** Reads the stored messages of one topic from an `append` channel, by time range. */
import { setImmediate } from "node:timers/promises";
import {
  adjustForClockStep,
  fromMilliseconds,
  toMilliseconds,
} from "../../../platform/time/clock.ts";
import type { AppendChannel } from "./channel.ts";
import type { AppendStore } from "../../../storage/contract.ts";
import type { Message, Offset, StoredRecord } from "../../../storage/record.ts";
import { firstReceivedMs } from "../../first_receipt.ts";

/** A page is small, so that a read never delays publishes for long. */
const PAGE_RECORDS = 64;
const PAGE_BYTES = 256 * 1024;

const TURN_RECORDS = 16;

const FIRST_WINDOW = 64;

/** A time range in Unix milliseconds. It includes `from` and excludes `to`. */
export interface TimeRange {
  readonly from: number | undefined;
  readonly to: number | undefined;
}

/**
 * Returns the time at which a message was received, in Unix milliseconds. For a bridged message, it
 * is the time at which the first broker received it. Messages that a bridge delivers late thus keep
 * their original times.
 */
export function receivedMs(message: Message): number {
  return Math.min(toMilliseconds(adjustForClockStep(message.timestamp)), firstReceivedMs(message));
}

export class TopicRecords {
  private constructor(
    private readonly store: AppendStore,
    private readonly topic: string,
    private readonly range: TimeRange,
    readonly start: Offset,
    readonly end: Offset,
  ) {}

  /**
   * Finds the offsets at which `range` begins and ends.
   * @throws StorageFailure
   */
  static async open(
    { store }: Pick<AppendChannel, "store">,
    topic: string,
    range: TimeRange,
  ) {
    const next = store.next();
    const offsetAt = async (ms: number) => {
      const { offset, found } = await store.firstAtOrAfter(fromMilliseconds(Math.max(0, ms)));
      return found ? offset : next;
    };
    const start = range.from === undefined ? store.floor() : await offsetAt(range.from);
    if (range.to === undefined) return new TopicRecords(store, topic, range, start, next);
    // A bridge can deliver records of the range after the range has ended. The range therefore ends
    // at the topic's first record that has a later time.
    const after = { from: range.to, to: undefined };
    const later = new TopicRecords(store, topic, after, await offsetAt(range.to), next);
    for await (const [first] of later.pages()) {
      if (first) return new TopicRecords(store, topic, range, start, first.offset);
    }
    return new TopicRecords(store, topic, range, start, next);
  }

  /**
   * Yields the topic's records in pages, oldest first. A page can be empty.
   * @throws StorageFailure
   */
  async *pages(start = this.start, end = this.end): AsyncGenerator<StoredRecord[]> {
    const { from = -Infinity, to = Infinity } = this.range;
    for (let at = start; at < end;) {
      const most = Math.min(PAGE_RECORDS, end - at);
      const read = await this.store.readMatching(at, [this.topic], most, PAGE_BYTES);
      at = read.belowFloor ? read.floor : read.next;
      if (read.belowFloor) continue;
      for (let i = 0; i === 0 || i < read.records.length; i += TURN_RECORDS) {
        await setImmediate();
        yield read.records.slice(i, i + TURN_RECORDS).filter(({ offset, message }) => {
          const time = receivedMs(message);
          return offset < end && time >= from && time < to;
        });
      }
    }
  }

  /**
   * Returns the newest `count` records below the offset `before`, newest first. A log can only be
   * read forwards. The search therefore starts near the end, and moves back in growing steps.
   * @param keep converts a record into the smaller value to return
   * @throws StorageFailure
   */
  async newest<T>(count: number, keep: (record: StoredRecord) => T, before = Infinity) {
    const found: T[] = [];
    let end = Math.min(before, this.end);
    // All of the topic's records in a window are read, and each of them may be large.
    for (
      let size = count === 1 ? 1 : FIRST_WINDOW;
      end > this.start && found.length < count;
      size *= 4
    ) {
      const start = Math.max(this.start, end - size);
      let last: T[] = [];
      for await (const page of this.pages(start, end)) {
        last = [...last, ...page.slice(-count).map(keep)].slice(found.length - count);
      }
      found.push(...last.reverse());
      end = start;
    }
    return found;
  }
}
