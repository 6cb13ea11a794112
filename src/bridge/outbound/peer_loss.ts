/** The records that a bridge must send again. */
import type { OffsetRanges } from "../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";

export interface PeerLoss {
  ranges: OffsetRanges;
  /** The peer also lacks the records of these remote topics, from these offsets up to `until`. */
  readonly owed: Record<string, Offset>;
  readonly until: Offset;
  /** Where the topics began that were held when the rule moved back. The peer has never had those. */
  readonly held: Record<string, Offset>;
  /** How far the rule had come when it moved back. */
  end: Offset;
  /** True if another peer has had the stream since, so that an operator decides on the refill. */
  readonly needsSeek?: boolean | undefined;
  /** True if the peer has lost nothing, and the records are only in doubt for lack of a position. */
  readonly isOnlyDoubt?: boolean | undefined;
  /** Read it with `inFullOf`. */
  inFull?: OffsetRanges | undefined;
}

/**
 * Returns the offsets that are more than history to the peer, because it has never acknowledged them or
 * an operator has asked for them. Without a position, that may hold of any record.
 */
export function inFullOf({ inFull, end }: PeerLoss): OffsetRanges {
  return inFull ?? [[0, end]];
}

/** Returns the lowest offset that a refill must read. */
export function firstOf({ ranges, owed, held }: PeerLoss, atMost: Offset): Offset {
  const starts = [ranges[0]?.[0] ?? atMost, ...Object.values(owed), ...Object.values(held)];
  return Math.min(atMost, ...starts);
}

export function lower(offsets: Record<string, Offset>, key: string, offset: Offset): void {
  offsets[key] = Math.min(offsets[key] ?? Infinity, offset);
}
