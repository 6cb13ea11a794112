/**
 * A dead letter keeps the timestamp of its job, so storage takes it for older than it is. Its retention
 * counts from the time of death in its headers.
 */
import {
  fromMilliseconds,
  isFromTheFuture,
  isUndated,
  type Nanoseconds,
} from "../../../platform/time/clock.ts";
import type { AppendStore } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { UndatedRetention } from "../../undated.ts";
import { diedAt } from "../../../storage/jobs/death_time.ts";

const MOST_A_PAGE = 256;
const PAGE_BYTES = 1024 * 1024;

interface DeadLetterSweep {
  readonly now: Nanoseconds;
  readonly periodMs: number;
  /** How long the broker has been running. No step of the clock changes it. */
  readonly runMs: number;
  /** The offset of the first letter that died in this run. */
  readonly firstOfRun: Offset;
}

/** Returns the offset of the first letter that died within the retention period. */
export async function firstKeptLetter(
  store: AppendStore,
  { now, periodMs, runMs, firstOfRun }: DeadLetterSweep,
  undated: UndatedRetention,
): Promise<Offset> {
  const hasRunLonger = runMs > periodMs;
  const end = hasRunLonger ? store.next() : firstOfRun;
  const isExpired = (offset: Offset, died: Nanoseconds) =>
    isFromTheFuture(died, now)
      ? hasRunLonger
      : offset < end && died < now - fromMilliseconds(periodMs);
  let undatedBelow: Offset | undefined;
  let from = store.floor();
  // Most sweeps stop at the first letter, so the pages begin small.
  for (let size = 1; from < end; size = Math.min(MOST_A_PAGE, 4 * size)) {
    const page = await store.readFrom(from, size, PAGE_BYTES);
    if (page.belowFloor) {
      from = store.floor();
      continue;
    }
    if (page.records.length === 0) break;
    for (const { offset, message } of page.records) {
      const died = diedAt(message);
      if (!isExpired(offset, died)) return offset;
      if (isUndated(died, now)) {
        undatedBelow ??= await undated.expiredBelow(store.channel, end, periodMs);
        if (offset >= undatedBelow) return offset;
      }
      from = offset + 1;
    }
  }
  return from;
}
