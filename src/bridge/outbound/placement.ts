/** Works out where a rule goes on that has lost its position. */
import { type OffsetRanges, subtract, unite } from "../../storage/logs/offset_ranges.ts";
import {
  MOST_RANGES,
  type ProgressNote,
  type StreamVerdict,
} from "../../broker/peers/progress_format.ts";
import type { Offset } from "../../storage/record.ts";
import { lower, type PeerLoss } from "./peer_loss.ts";
import type { PeerStream } from "./peer_stream.ts";

type FoundStream = NonNullable<StreamVerdict["found"]>;

/** What a rule without a position still knows. It shares its file with the log, so it needs no proof. */
interface OwnKnowledge {
  readonly stream: PeerStream;
  /** From here on the rule was to send every record. */
  readonly start: Offset;
  /** Where the rule would begin if it were new. */
  readonly asNew: Offset;
  /** The keys and first offsets of the refused topics. */
  readonly held: readonly (readonly [key: string, from: Offset])[];
  /** No record from here on counts as sent, whatever the peer says. */
  readonly doubtFrom: Offset;
}

interface StreamPlacement {
  readonly stream: PeerStream;
  readonly loss: PeerLoss;
  /** True if a provider of the peer has lost the whole stream. */
  readonly isGone: boolean;
}

/**
 * Returns the stream of a rule without a position, and the records of it that are in doubt. Returns
 * undefined if nothing is known.
 * @param isProved true if the witnesses have shown that the peer's notes speak of this log
 */
export function placementBy(
  own: OwnKnowledge,
  { found, versions: given }: StreamVerdict,
  isProved: boolean,
): StreamPlacement | undefined {
  const notes = found?.notes ?? [];
  const proved = isProved ? notes.map(provedBy) : [];
  const anywhere = proved.reduce(unite, []);
  const hasMet = own.stream.peer !== "";
  if (!hasMet && anywhere.length === 0) return undefined;
  const isOwn = hasMet && (anywhere.length === 0 || found!.id === own.stream.id);
  const stream = isOwn ? own.stream : streamOf(found!);
  const top = Math.min(own.doubtFrom, Math.max(stream.top, anywhere.at(-1)?.[1] ?? 0));
  // A peer that has found another stream of this name has no note of ours.
  const isSame = (found?.id ?? stream.id) === stream.id;
  const versions = given.map(([name, version]) => [name, isSame ? version : 0] as const);
  const heard = new Map(versions);
  const wentBack = stream.versions.some(([name, version]) => (heard.get(name) ?? 0) < version);
  const isGone = stream.versions.some(([name, version]) => version > 0 && !heard.get(name));
  const start = isGone ? Math.min(own.start, own.asNew) : own.start;
  const from = isOwn ? start : Math.min(start, anywhere[0][0]);
  const due = subtract(unite([...stream.sent, ...anywhere], [[from, top]]), [[top, Infinity]]);
  const settled = wentBack ? [] : subtract(stream.sent, stream.loss?.ranges ?? []);
  const doubted = subtract(due, settled);
  // A record that one provider has may still be missing in another.
  const ranges = proved.length === 0
    ? doubted
    : proved.map((has) => subtract(doubted, has)).reduce(unite);
  const owed = { ...stream.loss?.owed };
  for (const note of notes) {
    for (const [key, [from]] of Object.entries(note.owed)) lower(owed, key, from);
  }
  const held = { ...own.stream.loss?.held };
  for (const [key, from] of own.held) lower(held, key, from);
  const isOnlyDoubt = !wentBack && (stream.loss === undefined || stream.loss.isOnlyDoubt);
  return {
    stream: { ...stream, sent: due.slice(-MOST_RANGES), top, versions, loss: undefined },
    loss: { ranges, owed, until: top, held, end: top, isOnlyDoubt },
    isGone,
  };
}

function provedBy({ has, witness }: ProgressNote): OffsetRanges {
  return subtract(has, [[witness === undefined ? 0 : witness[0] + 1, Infinity]]);
}

function streamOf({ id, notes }: FoundStream): PeerStream {
  const versions = notes.map(({ provider, version }) => [provider, version] as const);
  const highest = Math.max(...notes.map(({ version }) => version));
  return { id, peer: "", sent: [], top: 0, versions, highest };
}
