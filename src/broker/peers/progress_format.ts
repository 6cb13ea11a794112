/**
 * The messages of the extension `progress`, by which a bridge learns what its peer has lost. A
 * stream is what one rule sends of one `append` channel. RFC 0010 describes the exchange.
 */
import { createHash } from "node:crypto";
import type { Offset } from "../../storage/record.ts";
import type { OffsetRanges } from "../../storage/logs/offset_ranges.ts";

/** The receiver sends each `VersionReport` on this topic, as numbers with spaces between them. */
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

/**
 * The User Property of a record that the receiver has acknowledged before. Its consumers may have acted
 * on it, so it goes only into `append` channels and tables.
 */
export const HISTORY_LABEL = ["saguin-history", "1"] as const;

/** The label of a record. `span` counts its offset and those before it that the rule passed over. */
export type StreamStep = readonly [stream: number, offset: Offset, span: number, kind: number];

/**
 * Says that a provider's note has the version `base + writes`. With `from`, and until the next
 * report, the acknowledgement of a later offset says the same of `impliedVersion`.
 */
export type VersionReport = readonly [provider: number, writes: number, from?: Offset];

/** The version that a provider had reported when acknowledgements began to imply the next ones. */
export interface VersionAnchor {
  readonly version: number;
  readonly from: Offset;
}

/** Returns 0 if the acknowledgement of `offset` says nothing. */
export function impliedVersion(anchor: VersionAnchor | undefined, offset: Offset): number {
  return anchor === undefined || offset < anchor.from
    ? 0
    : anchor.version + offset + 1 - anchor.from;
}

export interface StreamClaim {
  readonly id: string;
  /** Stands for the rule and the channel, so that a sender that has lost `id` can find it again. */
  readonly name?: string;
  /** Always true. The last release gives a report its `from` only then. */
  readonly implies?: boolean;
  /** True if the sender has lost its position, and only asks for `found`. */
  readonly resumes?: boolean;
  /** The ids of the receiver's salvages that the sender has heard of. */
  readonly salvages?: readonly string[];
  /** The offsets that the receiver has, unless it has lost some since the last query. */
  readonly settled: OffsetRanges;
  /** The topics, by their `shortHash`, that are yet to be sent from an offset in `settled` on. */
  readonly owed?: readonly (readonly [key: string, from: Offset])[];
  /**
   * Only a seek sends records below this offset, and none has asked for those from it on. It is absent if
   * `settled` ends there.
   */
  readonly replayBelow?: Offset;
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
  /** True if the receiver knows `HISTORY_LABEL`. The last release would make jobs of such records. */
  readonly takesHistory?: boolean;
  /** What each provider has whose note is older than it had reported. */
  readonly behind: readonly ProgressNote[];
  /** For a claim that `resumes`: the stream with its id or else its name, as each provider has it. */
  readonly found?: { readonly id: string; readonly notes: readonly ProgressNote[] };
  /** The last salvage of each provider that had one. */
  readonly salvages?: readonly (Salvage & { readonly provider: number })[];
}

export interface Salvage {
  readonly id: string;
  /** False if the salvage has kept all records, jobs, queued messages and table rows. */
  readonly lostRecords: boolean;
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
  /** The `name` of the stream's claim. */
  name?: string | undefined;
  /**
   * The highest record that has arrived. If the sender's log has the same record at that offset, then
   * `has` speaks of this log up to there, and not of one that the sender had before a restore.
   */
  witness?: readonly [offset: Offset, print: string] | undefined;
}

/** Identifies a record by the random end of its id, and by the time at which it was first received. */
export function recordPrint(id: string, receivedMs: number): string {
  return id.slice(-12) + receivedMs.toString(36);
}

export function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("base64url").slice(0, 16);
}

/** Returns the name under which the receiver keeps its notes of a sender. */
export function senderOf({ user, clientId }: { user: string; clientId: string }): string {
  return shortHash(JSON.stringify([user, clientId]));
}

export function areClaims(claims: readonly StreamClaim[]): boolean {
  const isCount = (value: unknown) => Number.isSafeInteger(value) && Number(value) >= 0;
  const arePairs = (pairs: unknown, isFirst: (value: unknown) => boolean) =>
    Array.isArray(pairs) && pairs.length <= MOST_RANGES &&
    pairs.every((pair) => Array.isArray(pair) && isFirst(pair[0]) && isCount(pair[1]));
  const isHash = (value: unknown) => typeof value === "string" && /^[\w-]{16}$/.test(value);
  return Array.isArray(claims) && claims.length <= MOST_STREAMS &&
    claims.every((claim) =>
      isHash(claim?.id) && isHash(claim.name ?? claim.id) && isCount(claim.top) &&
      Array.isArray(claim.salvages ?? []) && arePairs(claim.owed ?? [], isHash) &&
      isCount(claim.base) && isCount(claim.replayBelow ?? 0) && arePairs(claim.settled, isCount) &&
      arePairs(claim.versions, (name) => typeof name === "string")
    );
}
