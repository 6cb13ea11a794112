import { type OffsetRanges, subtract } from "../../storage/logs/offset_ranges.ts";
import type { StreamClaim, StreamVerdict } from "../../broker/peers/progress_format.ts";
import { EMPTY_STREAM } from "../../storage/notes/sent_streams.ts";
import type { Offset } from "../../storage/record.ts";
import type { PeerLoss } from "./peer_loss.ts";

/** How many former peers, other addresses of a peer, and salvages of a peer are remembered. */
const MOST_REMEMBERED = 8;

/** What one peer has had of a rule and a channel. */
export interface PeerStream {
  readonly id: string;
  /** The address of the last connection, and who the bridge was there. Empty before the first. */
  peer: string;
  /** The same for the other addresses at which the stream was found. */
  aliases?: readonly string[] | undefined;
  sent: OffsetRanges;
  /** No offset from here on was acknowledged. */
  top: Offset;
  versions: StreamClaim["versions"];
  highest: number;
  salvages?: readonly string[] | undefined;
  /**
   * Set once the rule has taken topics over from another, when the log ended at `end`. A note of the
   * peer is right about those topics from the `trusted` versions on. If records were unsent then, the
   * next connect sets them.
   */
  tookOver?: {
    readonly end: Offset;
    readonly trusted?: StreamClaim["versions"] | undefined;
  } | undefined;
  readonly loss?: PeerLoss & { readonly resending?: "rule" | "operator" | undefined } | undefined;
}

export function newStream(id: string): PeerStream {
  return { id, ...EMPTY_STREAM };
}

/** Returns the stream without the offsets from `end` on. */
export function endedAt(stream: PeerStream, end: Offset): PeerStream {
  const sent = subtract(stream.sent, [[end, Infinity]]);
  return { ...stream, sent, top: Math.min(stream.top, end) };
}

export function isAt({ peer, aliases = [] }: PeerStream, hash: string): boolean {
  return peer === hash || aliases.includes(hash);
}

/** Returns true if a provider that had records of the stream has since lost some in a salvage. */
export function isSalvaged(
  stream: PeerStream,
  salvages: NonNullable<StreamVerdict["salvages"]>,
): boolean {
  return salvages.some(({ id, provider, lostRecords }) =>
    lostRecords && stream.versions[provider]?.[1] > 0 && !stream.salvages?.includes(id)
  );
}

export function remembered<T>(newestFirst: readonly T[]): T[] {
  return [...new Set(newestFirst)].slice(0, MOST_REMEMBERED);
}
