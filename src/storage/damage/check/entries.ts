import type { ChannelCounters } from "../../channels/channel_data.ts";
import { ownGapsOf } from "../../logs/gaps.ts";
import type { Headers, Offset } from "../../record.ts";
import type { CheckFindings } from "./report.ts";

/** What the check of sessions needs to know about the broadcast log. */
export interface CheckedLog {
  readonly next: Offset;
  /**
   * True if the log's byte count differs from its records, which no deletion by the broker causes.
   *
   * Only then is it damage if a message in flight lacks its record or its shared payload. The
   * broker deletes an acknowledged message before it stores the acknowledgement, and a full provider
   * can delete one whose delivery is not stored yet.
   */
  readonly tampered: boolean;
}

/** Checks that the offsets of a channel's messages ascend. */
export class OffsetCheck {
  #last = 0;
  #first = 0;
  #count = 0;

  constructor(private readonly channel: ChannelCounters, private readonly findings: CheckFindings) {
    const { floor, next } = channel;
    if (floor < 1 || floor > next) {
      findings.add("has impossible counters", `floor ${floor}, next offset ${next}`);
    }
  }

  see(offset: Offset): void {
    const { next, floor } = this.channel;
    if (offset <= this.#last) this.findings.add("goes backwards", `${offset} after ${this.#last}`);
    if (offset < floor) this.findings.add(`has entries below its floor ${floor}`, `${offset}`);
    if (offset >= next) this.findings.add(`has entries past its next offset ${next}`, `${offset}`);
    if (this.#first === 0) this.#first = offset;
    this.#last = offset;
    this.#count++;
  }

  /** True if the broker would take the offsets for damage, which a salvage repairs. */
  get areBroken(): boolean {
    const { name, kind, next, floor } = this.channel;
    const hasGap = kind === "append" && ownGapsOf(name) === "nowhere" && this.#count < next - floor;
    return hasGap || this.#last >= next;
  }

  end(): void {
    checkWhole(this.channel, this.#count, this.#first, this.findings);
  }
}

/**
 * Checks that no records are missing from an `append` channel. It deletes only its oldest records,
 * so a gap in its offsets means damage.
 *
 * The broadcast log and the buffers of bridges have gaps of their own. For them, this only compares
 * the first record with the floor. A lost record shows in their count of bytes.
 *
 * @param count the number of records in the log
 * @param first the offset of the first record
 */
export function checkWhole(
  { name, kind, next, floor }: ChannelCounters,
  count: number,
  first: Offset,
  findings: CheckFindings,
): void {
  if (kind !== "append" || floor > next) return;
  if (ownGapsOf(name) !== "nowhere") {
    const lowest = count === 0 ? next : first;
    if (lowest > floor) {
      findings.add("has a floor that is not its lowest record", `${floor}, not ${lowest}`);
    }
    return;
  }
  const missing = next - floor - count;
  if (missing > 0) {
    findings.add("misses records", `${missing} of those from ${floor} to ${next - 1}`);
  }
}

/**
 * Returns undefined if a dead letter's headers do not record the offset that it had in its queue.
 */
export function movedMessageOf(headers: Headers): Offset | undefined {
  // The broker adds this header last, and removes any header of that name that the publisher sent.
  const value = headers.findLast(([name]) => name === "saguin-dlq-offset")?.[1];
  return value === undefined ? undefined : Number(value);
}
