/** Works out from a stored note how `SentProgress` begins when its rule starts. */
import { subtract } from "../../storage/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";
import { endedAt, newStream, type PeerStream } from "./peer_stream.ts";
import type { StreamNote } from "./stream_note.ts";

export interface StreamStart {
  /** False if no position is stored, so that the reader begins like a new one. */
  readonly hasPosition: boolean;
  /** True if the rule now carries topics that another one has carried until this start. */
  readonly takesOver: boolean;
}

type StoredLoss = NonNullable<PeerStream["loss"]>;

interface StartingReader {
  readonly position: Offset;
  readonly floor: Offset;
  readonly end: Offset;
}

interface StreamAndReplay {
  readonly stream: PeerStream;
  readonly replay?: StreamNote["replay"];
}

interface FirstProgress extends StreamAndReplay {
  readonly start: Offset;
  readonly isUnplaced: boolean;
}

/** @param id for a new stream, if there is no note */
export function firstProgress(
  reader: StartingReader,
  note: StreamNote | undefined,
  { hasPosition, takesOver }: StreamStart,
  id: string,
): FirstProgress {
  const { position, floor, end } = reader;
  // A note without a peer says that nothing has gone to a saguin, or that an operator starts anew.
  const mayHaveSent = end > floor && note?.peer !== "";
  const wasUnplaced = note !== undefined && note.unplacedAt === note.top;
  const isUnplaced = wasUnplaced || !hasPosition && mayHaveSent;
  const noted = note === undefined ? { stream: newStream(id) } : asNoted(reader, note, isUnplaced);
  if (takesOver) {
    return { ...cutBack(reader, noted, isUnplaced), start: position, isUnplaced: false };
  }
  const start = isUnplaced ? Math.min(note?.start ?? position, end) : position;
  return { ...noted, start, isUnplaced };
}

function asNoted(
  { position, end }: StartingReader,
  note: StreamNote,
  isUnplaced: boolean,
): StreamAndReplay {
  const { id, peer, aliases, sent, top, versions, highest, salvages, tookOver, loss } = note;
  // A salvage can shorten the log, whose offsets are then used again.
  const stream = endedAt({
    id,
    peer,
    aliases,
    sent,
    top,
    versions,
    highest,
    salvages,
    tookOver,
    loss,
  }, end);
  // A kill can leave a note that has passed a refused record, without the note of its held topic.
  const mayLackHeld = !isUnplaced && note.held !== undefined && position < stream.top;
  return { stream, replay: note.replay ?? (mayLackHeld ? [position, stream.top] : undefined) };
}

/**
 * The notes of both ends cover the records that the rule has passed over. Some of those are now its
 * own, so the notes say nothing from its position on.
 */
function cutBack(
  { position, end }: StartingReader,
  { stream, replay }: StreamAndReplay,
  isUnplaced: boolean,
): StreamAndReplay {
  if (stream.peer !== "") {
    // The peer's notes are cut only by the next claim.
    replay = [Math.min(position, replay?.[0] ?? position), end];
    stream = { ...stream, tookOver: { end } };
  }
  const { loss } = stream;
  const keepsLoss = loss !== undefined && !loss.isOnlyDoubt && !isUnplaced;
  const kept = keepsLoss ? lossBelow(loss, position) : undefined;
  return { stream: { ...endedAt(stream, position), loss: kept }, replay };
}

function lossBelow(loss: StoredLoss, position: Offset): StoredLoss {
  return {
    ...loss,
    ranges: subtract(loss.ranges, [[position, Infinity]]),
    until: Math.min(loss.until, position),
    end: Math.min(loss.end, position),
  };
}
