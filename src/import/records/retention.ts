/** Says what the next start will delete of an import, and what the import pushes out. */
import { diedAt } from "../../storage/jobs/death_time.ts";
import type {
  AppendChannelConfiguration,
  ChannelConfiguration,
} from "../../config/configuration.ts";
import { writeDuration, writePeriod, writeSize } from "../../config/values/units.ts";
import { fromMilliseconds, isUndated, type Nanoseconds } from "../../platform/time/clock.ts";
import {
  type ChannelCounters,
  type ChannelData,
  recordAt,
} from "../../storage/channels/channel_data.ts";
import { type Message, type Offset, recordSize } from "../../storage/record.ts";

/** The retention of an undated record begins when the broker first sees it. */
const AGES = ["kept", "expired", "undated"] as const;
type RecordAge = typeof AGES[number];

/** The channel before the import. `data` is undefined if no broker has run yet. */
export interface EarlierRecords extends ChannelCounters {
  readonly bytes: number;
  readonly data: ChannelData | undefined;
}

interface RetentionOutcome {
  readonly sentences: string[];
  /** The first of the earlier records that stays. */
  readonly earlierFloor: Offset;
}

export class RetentionForecast {
  #bytes = 0;
  #expired = 0;
  /** Of each record of a log, because retention deletes those in their order. */
  readonly #sizes: Uint32Array;
  readonly #ages: Uint8Array;
  #count = 0;

  /** @param most the most records that will be added */
  constructor(
    private readonly channel: ChannelConfiguration,
    private readonly now: Nanoseconds,
    most: number,
  ) {
    this.#sizes = new Uint32Array(most);
    this.#ages = new Uint8Array(most);
  }

  add(message: Message): void {
    const age = this.#ageOf(message);
    if (age === "expired") this.#expired++;
    if (this.channel.type !== "append") return;
    const size = recordSize(message);
    this.#bytes += size;
    this.#sizes[this.#count] = size;
    this.#ages[this.#count++] = AGES.indexOf(age);
  }

  async outcome(earlier: EarlierRecords): Promise<RetentionOutcome> {
    const { channel } = this;
    if (channel.type === "append") return await this.#ofLog(channel, earlier);
    return { sentences: this.#ofJobsOrValues(channel), earlierFloor: earlier.floor };
  }

  #ofJobsOrValues(channel: Exclude<ChannelConfiguration, AppendChannelConfiguration>): string[] {
    if (this.#expired === 0) return [NOTHING];
    if (channel.type === "queue") {
      const limit = `job_expires_after (${writeDuration(channel.jobExpiresAfterMs!)})`;
      return [`${this.#expired} of the jobs become dead letters at once, for ${limit}.`];
    }
    const limit =
      `retention_period (${writePeriod(channel.retentionPeriodMs)}) or, for a deletion, ` +
      `deletion_retention_period (${writePeriod(channel.deletionRetentionPeriodMs)})`;
    return [`Retention deletes ${this.#expired} of the values at once, for ${limit}.`, ADVICE];
  }

  async #ofLog(
    channel: AppendChannelConfiguration,
    earlier: EarlierRecords,
  ): Promise<RetentionOutcome> {
    const { retentionBytes = Infinity, retentionPeriodMs, deadLetterOf } = channel;
    const key = deadLetterOf === undefined ? "retention" : "dlq_retention";
    const excess = earlier.bytes + this.#bytes - retentionBytes;
    const floor = await floorAfter(earlier, excess);
    let bySize = 0;
    for (let left = excess - earlier.bytes; left > 0;) left -= this.#sizes[bySize++];
    let gone = bySize;
    if (this.#expired > 0 && !await this.#keepsAny(earlier, floor)) {
      for (let at = bySize; at < this.#count && AGES[this.#ages[at]] !== "kept"; at++) {
        if (AGES[this.#ages[at]] === "expired") gone = at + 1;
      }
    }
    const period = `${key}_period (${writePeriod(retentionPeriodMs)})`;
    const limits = [
      ...excess > 0 ? [`${key}_bytes (${writeSize(retentionBytes)})`] : [],
      ...gone > bySize ? [period] : [],
    ];
    const pushed = floor === earlier.floor
      ? ""
      : `, and ${floor - earlier.floor} of the channel's earlier records`;
    const waiting = this.#ages.subarray(gone).filter((age) => AGES[age] === "expired").length;
    const sentences = [
      ...limits.length === 0 ? [NOTHING] : [
        `Retention deletes ${gone} of these records at once${pushed}, for ${limits.join(" and ")}.`,
        ADVICE,
      ],
      ...waiting === 0 ? [] : [
        `${waiting} that are older than ${period} stay until the newer records before them go.`,
      ],
    ];
    return { sentences, earlierFloor: floor };
  }

  /** Returns true if an earlier record from `floor` on is too new to be deleted. */
  async #keepsAny(earlier: EarlierRecords, floor: Offset): Promise<boolean> {
    const { channel, now } = this;
    const { data, next } = earlier;
    if (data === undefined || floor === next || channel.type !== "append") return false;
    if (channel.deadLetterOf !== undefined) {
      const last = await recordAt(data, earlier, next - 1);
      return last !== undefined && this.#ageOf(last.message) === "kept";
    }
    const since = now - fromMilliseconds(channel.retentionPeriodMs!);
    return await data.firstAtOrAfter(earlier, since, floor) < next;
  }

  #ageOf(message: Message): RecordAge {
    const { channel, now } = this;
    const periodMs = channel.type === "queue"
      ? channel.jobExpiresAfterMs
      : channel.type === "latest" && message.payload.length === 0
      ? channel.deletionRetentionPeriodMs
      : channel.retentionPeriodMs;
    const isLetter = channel.type === "append" && channel.deadLetterOf !== undefined;
    const time = isLetter ? diedAt(message) : message.timestamp;
    if (periodMs === undefined || time >= now - fromMilliseconds(periodMs)) return "kept";
    if (channel.type === "queue" || !isUndated(time, now)) return "expired";
    // Dead letters are deleted only up to the first undated one.
    return isLetter ? "kept" : "undated";
  }
}

const NOTHING = "Retention deletes none of them at once.";
const ADVICE = "To keep them, raise the limit before the broker starts.";

/** Returns the floor after the oldest of the earlier records have made room for `excess` bytes. */
async function floorAfter(earlier: EarlierRecords, excess: number): Promise<Offset> {
  const { data, floor, next, bytes } = earlier;
  if (excess <= 0 || data === undefined) return floor;
  if (excess >= bytes) return next;
  for await (const page of data.pages(earlier, { from: floor, end: next })) {
    for (const found of page) {
      if ("message" in found && (excess -= recordSize(found.message)) <= 0) return found.offset + 1;
    }
  }
  return next;
}
