import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import type { ChannelCounters } from "../../channels/channel_data.ts";
import { ERASED_TOPIC } from "../../logs/erased.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../../index/segment.ts";
import type { Offset } from "../../record.ts";
import { cached } from "../../sqlite/workers/connection/statements.ts";
import { hasTable } from "../../sqlite/workers/schema/upgrade.ts";
import type { CheckFindings } from "./report.ts";
import { checkedRows } from "./each_row.ts";

const SEGMENTS = "SELECT segment, newest, levels FROM saguin_segments " +
  "WHERE channel = ? AND segment BETWEEN ? AND ? ORDER BY segment";
const RECORDS = "SELECT offset, topic, timestamp FROM records " +
  "WHERE channel = ? AND offset >= ? AND offset < ?";

/**
 * Checks that the topic index of a message log agrees with the stored messages. It is not an error
 * if the newest messages are not indexed yet.
 */
export class SegmentCheck {
  readonly #select: StatementSync | undefined;
  /** The segments that miss a record. Only their records are read again. */
  readonly #faulty = new Set<number>();
  #number: number | undefined;
  #segment: Segment | undefined;
  #newest = 0n;

  constructor(private readonly database: DatabaseSync, private readonly channel: ChannelCounters) {
    if (hasTable(database, "saguin_segments")) this.#select = cached(database, SEGMENTS, "bigints");
  }

  /** Takes the log's records in offset order. */
  see(offset: Offset, topic: string, time: Nanoseconds): void {
    const number = segmentOf(offset);
    if (number !== this.#number) {
      const row = this.#select?.get(this.channel.name, number, number);
      this.#number = number;
      this.#segment = row && Segment.decode(number, row.levels as Uint8Array);
      this.#newest = row?.newest as bigint;
    }
    if (this.#segment && !finds(this.#segment, this.#newest, offset, topic, time)) {
      this.#faulty.add(number);
    }
  }

  /** @param pagesDamaged true if `see` may have missed records, so that all must be read again */
  end(findings: CheckFindings, pagesDamaged: boolean): void {
    const { name, floor, next } = this.channel;
    if (this.#select === undefined) return;
    let expected = segmentOf(floor);
    for (
      const row of checkedRows(this.database, SEGMENTS, [name, -Infinity, Infinity], "bigints")
    ) {
      const number = Number(row.segment);
      const inPlace = number === expected && number < segmentOf(next);
      expected = number + 1;
      const segment = Segment.decode(number, row.levels as Uint8Array);
      if (segment === undefined || !inPlace) {
        findings.add("has a damaged index", `segment ${number}`);
      } else if (pagesDamaged || this.#faulty.has(number)) {
        this.#nameMissed(segment, row.newest as bigint, findings);
      }
    }
  }

  #nameMissed(segment: Segment, newest: Nanoseconds, findings: CheckFindings): void {
    const records = cached(this.database, RECORDS, "bigints")
      .all(this.channel.name, segment.first, segment.first + SEGMENT_RECORDS);
    for (const { offset, topic, timestamp } of records) {
      if (finds(segment, newest, Number(offset), topic as string, timestamp as bigint)) continue;
      findings.add("has records that its index does not find", `offset ${offset}`);
    }
  }
}

function finds(
  segment: Segment,
  newest: Nanoseconds,
  offset: Offset,
  topic: string,
  time: Nanoseconds,
): boolean {
  return topic === ERASED_TOPIC || time <= newest && segment.has(offset, topic);
}
