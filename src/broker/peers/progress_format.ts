/**
 * The messages of the extension `progress`, by which a bridge learns what its peer has lost. A
 * stream is what one rule sends of one `append` channel. RFC 0010 describes the exchange.
 */
import { createHash } from "node:crypto";
import type { Offset } from "../../storage/record.ts";
import type { OffsetRanges } from "./offset_ranges.ts";

/** After each commit of a note, the receiver sends `<stream> <provider> <writes>` on this topic. */
export const PROGRESS_TOPIC = "$p";
export const MOST_STREAMS = 256;
export const MOST_RANGES = 512;

/**
 * - `Next`: no earlier record of the topic is still owed, and no later one was passed over.
 * - `Late`: the topic was refused, and is catching up.
 * - `Again`: the receiver may have lost the record, and stores it only where it is missing.
 * - `Ahead`: lost records of the topic may still be owed.
 */
export const StepKind = { Next: 0, Late: 1, Again: 2, Ahead: 3 } as const;

/** The label of a record. `span` counts its offset and those before it that the rule passed over. */
export type StreamStep = readonly [stream: number, offset: Offset, span: number, kind: number];

export interface StreamClaim {
  readonly id: string;
  /** The offsets that the receiver has, unless it has lost some since the last query. */
  readonly settled: OffsetRanges;
  /** No offset from here on was acknowledged. */
  readonly top: Offset;
  /** The last version of its note that each provider has reported. */
  readonly versions: readonly (readonly [provider: string, version: number])[];
  /** The new versions count up from here, so that no restore makes one be used twice. */
  readonly base: number;
}

export interface StreamVerdict extends Pick<StreamClaim, "versions" | "base"> {
  /** Names the user and the client id under which the receiver keeps the stream. */
  readonly sender: string;
  /** What each provider has whose note is older than it had reported. */
  readonly behind: readonly ProgressNote[];
}

/** What one provider knows of a stream. */
export interface ProgressNote {
  /** The name that the provider had at first, so that renaming it is no loss. */
  readonly provider: string;
  version: number;
  /** The offsets that the provider has stored or does not need, except those in `owed`. */
  has: OffsetRanges;
  /** The first missing and the last refused offset of each refused topic, by its `shortHash`. */
  readonly owed: Record<string, [from: Offset, last: Offset]>;
}

export function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("base64url").slice(0, 16);
}

export function areClaims(claims: readonly StreamClaim[]): boolean {
  const isCount = (value: unknown) => Number.isSafeInteger(value) && Number(value) >= 0;
  const arePairs = (pairs: unknown, isFirst: (value: unknown) => boolean) =>
    Array.isArray(pairs) && pairs.length <= MOST_RANGES &&
    pairs.every((pair) => Array.isArray(pair) && isFirst(pair[0]) && isCount(pair[1]));
  return Array.isArray(claims) && claims.length <= MOST_STREAMS &&
    claims.every((claim) =>
      typeof claim?.id === "string" && /^[\w-]{16}$/.test(claim.id) && isCount(claim.top) &&
      isCount(claim.base) && arePairs(claim.settled, isCount) &&
      arePairs(claim.versions, (name) => typeof name === "string")
    );
}
