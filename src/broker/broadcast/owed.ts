import type { Clock } from "../../platform/time/clock.ts";
import type { Offset } from "../../storage/record.ts";
import type { LogExpiries } from "./expiries.ts";
import { forgetSoonest, PieceExpiries } from "./piece_expiries.ts";
import {
  holdersOf,
  isBoundary,
  releasePiece,
  sharePiece,
  shareRemainder,
} from "./shared_pieces.ts";

/** A stored message that is queued for a recipient and not yet in flight. */
export interface Owed {
  readonly offset: Offset;
  readonly bytes: number;
}

/** What a pending message counts towards the limit of its queue, beyond its size. */
export const OWED_BYTES = 80;

/** The memory of one place in an `OwedList`, unless it is shared. */
export const OWED_PLACE_BYTES = 20;

/** All empty queues share this array, so it must stay empty. */
const NO_PIECES: number[][] = [];

/**
 * Below its limit a queue keeps its expired messages. Above it, they may hold borrowed room for so
 * long, which bounds the searches for them while nothing has to be dropped.
 */
export const EXPIRED_KEPT_MS = 1_000;

/** The memory of an entry of `PieceExpiries`, in places. */
const EXPIRY_PLACES = 4;

/**
 * A FIFO queue of the stored messages that one recipient still has to be sent, ordered by offset.
 *
 * One message may be queued for thousands of sessions, so all their queues grow at once. To keep
 * that cheap, a queue holds only numbers (alternating offset and size), which the garbage collector
 * does not have to trace. The numbers are kept in chunks, so that growing never copies the whole
 * queue. Equal queues share all chunks but the last.
 */
export class OwedList {
  #pieces = NO_PIECES;
  /** The index in the first chunk at which the queue begins. */
  #head = 0;
  #length = 0;
  #bytes = 0;
  /** No message expires before this monotonic time. Undefined if none expires. */
  #soonest: number | undefined;
  /** Only a queue that has been searched for expired messages has it. */
  #pieceExpiries: PieceExpiries | undefined;

  get length(): number {
    return this.#length;
  }

  /** The total size in bytes of the queued messages, including their overhead. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Estimates its memory, with its part of each shared chunk. */
  measure(): number {
    let places = this.#pieces.length + EXPIRY_PLACES * (this.#pieceExpiries?.size ?? 0);
    for (const piece of this.#pieces) places += piece.length / 2 / holdersOf(piece);
    return OWED_PLACE_BYTES * places;
  }

  get first(): Owed | undefined {
    if (this.#length === 0) return undefined;
    const piece = this.#pieces[0];
    return { offset: piece[this.#head], bytes: piece[this.#head + 1] };
  }

  get firstOffset(): Offset | undefined {
    return this.#length === 0 ? undefined : this.#pieces[0][this.#head];
  }

  /** True if `other` also holds the oldest `bytes` of this list. */
  beginsWithin(other: OwedList, bytes: number): boolean {
    const theirs = other.#pieces;
    let [i, place] = [0, other.#head];
    for (const [n, piece] of this.#pieces.entries()) {
      for (let at = n === 0 ? this.#head : 0; at < piece.length; at += 2) {
        while (theirs[i]?.at(-2)! < piece[at]) [i, place] = [i + 1, 0];
        while (theirs[i]?.[place] < piece[at]) place += 2;
        if (theirs[i]?.[place] !== piece[at]) return false;
        if ((bytes -= piece[at + 1] + OWED_BYTES) <= 0) return true;
      }
    }
    return true;
  }

  push(owed: Owed): void {
    const { offset, bytes } = owed;
    const last = this.#length === 0 ? undefined : this.#pieces[this.#pieces.length - 1];
    if (last === undefined) this.#pieces = [[offset, bytes]];
    else if (last[last.length - 2] > offset) return this.insert(owed);
    else if (isBoundary(last, offset)) {
      this.#pieces[this.#pieces.length - 1] = sharePiece(last, offset);
      this.#pieces.push([offset, bytes]);
    } else last.push(offset, bytes);
    this.#length++;
    this.#bytes += charged(owed);
  }

  /** The list must not be empty. */
  shift(): Owed {
    const piece = this.#pieces[0];
    const owed = { offset: piece[this.#head], bytes: piece[this.#head + 1] };
    this.#head += 2;
    this.#length--;
    this.#bytes -= charged(owed);
    if (this.#head >= piece.length) {
      releasePiece(piece);
      if (this.#length === 0) {
        this.#pieces = NO_PIECES;
        this.#pieceExpiries = undefined;
      } else this.#removePiece(0);
      this.#head = 0;
    }
    return owed;
  }

  #removePiece(i: number): void {
    if (i === 0) this.#pieces.shift();
    else this.#pieces.splice(i, 1);
    const index = this.#pieceExpiries;
    if (index === undefined) return;
    if (i < index.covered) index.covered--;
    index.covered = Math.min(index.covered, this.#pieces.length - 1);
  }

  /**
   * Inserts a message in offset order, so that a requeued message is sent before the ones that were
   * published after it.
   */
  insert(owed: Owed): void {
    const { offset, bytes } = owed;
    for (let i = this.#pieces.length - 1; i >= 0; i--) {
      const piece = this.#pieces[i];
      const first = i === 0 ? this.#head : 0;
      if (i > 0 && piece[first] > offset) continue;
      let at = piece.length;
      while (at > first && piece[at - 2] > offset) at -= 2;
      forgetSoonest(piece);
      // Its time of expiry is not known here, so the next search looks at this chunk.
      this.#pieceExpiries?.add(-Infinity, offset);
      this.#limitPieceExpiries();
      if (holdersOf(piece) === 1) piece.splice(at, 0, offset, bytes);
      else this.#pieces[i] = piece.toSpliced(at, 0, offset, bytes);
      releasePiece(piece);
      this.#length++;
      this.#bytes += charged(owed);
      return;
    }
    this.push(owed);
  }

  /** Call it with the time of expiry of each message that is added. */
  expires(at: number): void {
    if (at < (this.#soonest ?? Infinity)) this.#soonest = at;
  }

  /** False if no message has been expired for `ms`. It reads the clock only if some message expires. */
  mayHaveExpired(clock: Clock, ms: number): boolean {
    return this.#soonest !== undefined && this.#soonest + ms <= clock.monotonic();
  }

  /**
   * Takes out the messages that have expired by `now`, wherever they stand.
   * @param atOnce as for `LogExpiries.of`
   */
  takeExpired(now: number, expiries: LogExpiries, atOnce?: ReadonlySet<Offset>): Owed[] {
    const expired: Owed[] = [];
    if ((this.#soonest ?? Infinity) > now) return expired;
    while (this.#length > 0 && expiries.of(this.firstOffset!, atOnce) <= now) {
      expired.push(this.shift());
    }
    this.#soonest = undefined;
    if (this.#length === 0) return expired;
    const pieces = this.#pieces;
    const expiresAt = (offset: Offset) => expiries.of(offset, atOnce);
    const index = this.#pieceExpiries ??= new PieceExpiries();
    index.cover(pieces, expiries);
    for (let offset; (offset = index.takeDue(now)) !== undefined;) {
      const i = this.#firstPieceReaching(offset);
      if (i >= pieces.length - 1) continue;
      const soonest = this.#sift(i, now, expiresAt, expired);
      if (soonest < Infinity) index.add(soonest, pieces[i].at(-2)!);
    }
    this.expires(this.#sift(pieces.length - 1, now, expiresAt, expired));
    this.expires(index.soonest);
    this.#limitPieceExpiries();
    return expired.sort((a, b) => a.offset - b.offset);
  }

  /** Outdated entries, as of the chunks that have been sent, are dropped all at once. */
  #limitPieceExpiries(): void {
    if ((this.#pieceExpiries?.size ?? 0) > 2 * this.#pieces.length) this.#pieceExpiries = undefined;
  }

  /**
   * Moves the expired messages of chunk `i` to `expired`, and returns when the next of the others expires.
   * The queue's first message must not have expired.
   */
  #sift(i: number, now: number, expiresAt: (offset: Offset) => number, expired: Owed[]): number {
    const pieces = this.#pieces;
    const piece = pieces[i];
    const from = i === 0 ? this.#head : 0;
    let kept: number[] | undefined;
    let soonest = Infinity;
    for (let at = from; at < piece.length; at += 2) {
      const time = expiresAt(piece[at]);
      if (time > now) {
        if (time < soonest) soonest = time;
        kept?.push(piece[at], piece[at + 1]);
        continue;
      }
      kept ??= piece.slice(from, at);
      const owed = { offset: piece[at], bytes: piece[at + 1] };
      expired.push(owed);
      this.#length--;
      this.#bytes -= charged(owed);
    }
    if (kept === undefined) return soonest;
    const isLast = i === pieces.length - 1;
    if (i === 0) this.#head = 0;
    if (kept.length > 0) pieces[i] = isLast ? kept : shareRemainder(piece, kept);
    else {
      this.#removePiece(i);
      // The last chunk grows in place, so no other queue may hold it.
      if (isLast) pieces[i - 1] = ownCopy(pieces[i - 1]);
    }
    releasePiece(piece);
    return soonest;
  }

  /** Returns the index of the first chunk that ends at or after `offset`, or the number of chunks. */
  #firstPieceReaching(offset: Offset): number {
    let first = 0;
    for (let end = this.#pieces.length; first < end;) {
      const middle = first + end >> 1;
      if (this.#pieces[middle].at(-2)! < offset) first = middle + 1;
      else end = middle;
    }
    return first;
  }

  /** Yields the offsets in order. The list must not change meanwhile. */
  *offsets(): Generator<Offset> {
    let from = this.#head;
    for (const piece of this.#pieces) {
      for (let at = from; at < piece.length; at += 2) yield piece[at];
      from = 0;
    }
  }
}

function ownCopy(piece: number[]): number[] {
  releasePiece(piece);
  return [...piece];
}

export function charged(owed: Owed): number {
  return owed.bytes + OWED_BYTES;
}
