/** Counts the records that a move of a reader's position would repeat or skip. */
import {
  doneStretches,
  type ReaderProgress,
} from "../../../broker/channels/append/acknowledged.ts";
import { Pace } from "../../../platform/async/pace.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import type { AppendStore } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import { pagesOf, SEARCH_MS } from "../../records/log_search.ts";
import type { ReaderTopics } from "../../../broker/channels/append/unread.ts";

export interface CountedReader extends ReaderTopics {
  readonly progress: ReaderProgress;
}

interface MoveCounts {
  /** The records from the new position on that the reader has passed or been sent. */
  readonly repeated: number;
  /** The records below the new position that the reader has not acknowledged. */
  readonly skipped: number;
  /** False if the two figures are upper limits. */
  readonly exact: boolean;
}

/**
 * Reads the records concerned for up to `SEARCH_MS`. Every offset that it has not read by then counts
 * as a record for this reader.
 * @throws StorageFailure
 */
export async function countMove(
  store: AppendStore,
  { progress: { position, inFlight }, filters, gets, sure }: CountedReader,
  to: Offset,
  clock: Clock,
): Promise<MoveCounts> {
  const done = [[0, position.offset], ...doneStretches(position)];
  const doneIn = (from: Offset, end: Offset) =>
    done.reduce((sum, [a, b]) => sum + Math.max(0, Math.min(b, end) - Math.max(a, from)), 0);
  const sent = new Set(inFlight);
  const start = Math.max(store.floor(), Math.min(to, position.offset));
  const end = Math.min(store.next(), Math.max(to, done.at(-1)![1], (inFlight.at(-1) ?? 0) + 1));
  const pace = new Pace(clock);
  const deadline = clock.monotonic() + SEARCH_MS;
  let repeated = 0;
  let skipped = 0;
  let read = start;
  for await (const { records, next } of pagesOf(store, start, end, filters)) {
    for (const { offset, message } of records) {
      if (!gets(message, offset)) continue;
      const isDone = doneIn(offset, offset + 1) > 0;
      if (offset < to) skipped += Number(!isDone);
      else repeated += Number(isDone || sent.has(offset));
    }
    read = next;
    if (clock.monotonic() > deadline) break;
    await pace.yieldIfDue();
  }
  const border = Math.max(read, to);
  skipped += border - read - doneIn(read, border);
  repeated += doneIn(border, end) + inFlight.filter((offset) => offset >= border).length;
  return { repeated, skipped, exact: sure && read >= end };
}
