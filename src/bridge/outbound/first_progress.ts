/** Works out from a stored note how `SentProgress` begins when its rule starts. */
import { subtract } from "../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";
import { endedAt, newStream, type PeerStream } from "./peer_stream.ts";
import type { StreamNote } from "./stream_note.ts";

export interface StreamStart {
  /** False if no position is stored, so that the reader begins like a new one. */
  readonly hasPosition: boolean;
  /** Set if the rule takes topics over from another at this start. That one had come this far. */
  readonly takenFrom?: Offset | undefined;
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
  { hasPosition, takenFrom }: StreamStart,
  id: string,
): FirstProgress {
  const { position, floor, end } = reader;
  // A note without a peer says that nothing has gone to a saguin, or that an operator starts anew.
  const mayHaveSent = end > floor && note?.peer !== "";
  const wasUnplaced = note !== undefined && note.unplacedAt === note.top;
  const isUnplaced = wasUnplaced || !hasPosition && mayHaveSent;
  const noted = note === undefined ? { stream: newStream(id) } : asNoted(reader, note, isUnplaced);
  if (takenFrom !== undefined) {
    const from = isUnplaced ? position : Math.max(position, takenFrom);
    return { ...takenOver(noted, from, end, isUnplaced), start: position, isUnplaced: false };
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
 * The notes of both ends cover the records that the rule has passed over. Those from the offset `from`
 * on may be unsent and are now its own, so the notes say nothing from there on.
 */
function takenOver(
  { stream, replay }: StreamAndReplay,
  from: Offset,
  end: Offset,
  isUnplaced: boolean,
): StreamAndReplay {
  if (stream.peer !== "") {
    const { tookOver, versions, loss } = stream;
    const isSettled = from >= end && loss === undefined && (!tookOver || tookOver.trusted);
    stream = { ...stream, tookOver: { end, trusted: isSettled ? versions : undefined } };
    // The peer's notes are cut only by the next claim.
    replay = [Math.min(from, replay?.[0] ?? from), end];
  }
  const { loss } = stream;
  const keepsLoss = loss !== undefined && !isUnplaced;
  const kept = keepsLoss ? lossBelow(loss, from) : undefined;
  return { stream: { ...endedAt(stream, from), loss: kept }, replay };
}

function lossBelow(loss: StoredLoss, offset: Offset): StoredLoss {
  return {
    ...loss,
    ranges: subtract(loss.ranges, [[offset, Infinity]]),
    until: Math.min(loss.until, offset),
    end: Math.min(loss.end, offset),
  };
}
