/**
 * The stored form of `SentProgress`. While each record is simply sent and stored, the note follows
 * from the position, and need not be written with it.
 */
import { unite } from "../../broker/peers/offset_ranges.ts";
import { MOST_RANGES } from "../../broker/peers/progress_format.ts";
import type { Offset } from "../../storage/record.ts";
import type { PeerStream } from "./peer_stream.ts";

/**
 * The note is written at least once in so many offsets. If the position is lost, only the records
 * since then need the peer's proof.
 */
const MOST_IMPLIED_OFFSETS = 256;

export interface StreamNote extends PeerStream {
  /** How many lost offsets retention has deleted here. */
  deleted: number;
  /** Set if a loss may reach back beyond the start of the stream, which is this offset. */
  unknownBelow?: Offset | undefined;
  /** True if the peer has lost records in a salvage. */
  salvaged?: boolean | undefined;
  /** Set if the rule has lost its position, and may have left records below this offset unsent. */
  skippedBelow?: Offset | undefined;
  readonly unplaced?: boolean | undefined;
  /**
   * Set if the rule has sent everything from `start` up to the stored position. Each offset beyond
   * `top` has then raised the versions of these providers by one.
   */
  readonly steady?: { readonly start: Offset; readonly providers: readonly number[] } | undefined;
  /** How many topics are held, and the first offset of any. Each also has a note of its own. */
  readonly held?: readonly [topics: number, from: Offset] | undefined;
  /** The offsets that the rule is reading again, as after a seek back. Some may never have been sent. */
  readonly replay?: readonly [from: Offset, to: Offset] | undefined;
  readonly former?: readonly PeerStream[] | undefined;
}

/** Returns what a stored note says beside a stored position. */
export function advanced(note: StreamNote, position: Offset): StreamNote {
  const { steady } = note;
  if (steady === undefined) return note;
  const gained = Math.max(0, position - note.top);
  // The stream would have written its note, so an older version has moved the position.
  if (gained >= MOST_IMPLIED_OFFSETS) return { ...note, steady: undefined };
  const versions = note.versions.map(([name, version], at) =>
    [name, steady.providers.includes(at) ? version + gained : version] as const
  );
  const raised = versions.filter((_, at) => steady.providers.includes(at));
  return {
    ...note,
    sent: unite(note.sent, [[steady.start, position]]).slice(-MOST_RANGES),
    top: note.top + gained,
    versions,
    highest: Math.max(note.highest, ...raised.map(([, version]) => version)),
  };
}

/** Returns true if `stored`, beside `position`, says all that `note` says. */
export function stillHolds(stored: StreamNote, note: StreamNote, position: Offset): boolean {
  if (note.top - stored.top >= MOST_IMPLIED_OFFSETS) return false;
  return textOf(advanced(stored, position)) === textOf(note);
}

/** The providers of `steady` say only how the note goes on, and the order of fields says nothing. */
function textOf(note: StreamNote): string {
  const fields = Object.entries({ ...note, steady: note.steady?.start })
    .filter(([, value]) => value !== undefined);
  return JSON.stringify(fields.sort(([a], [b]) => a < b ? -1 : 1));
}
