/**
 * Reads the records of an `append` channel for one HTTP request, and turns those that the caller
 * may read into pieces of text. It stores no position, and it does not wait for new records. Call
 * `take` for what is in memory. When that returns nothing and the reader is `behind`, await `load`.
 * Both do a bounded amount of work, however few records match.
 */
import { setImmediate } from "node:timers";
import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import { AppendCursor } from "../../broker/channels/append/cursor.ts";
import type { Context } from "../../broker/context.ts";
import { flushedEnd } from "../../storage/contract.ts";
import { type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import {
  checksumOfReceived,
  checksumOfSkipped,
  cursorText,
  type RecordCursor,
  signed,
} from "./cursor.ts";
import { noRoomFor, readInTurn } from "./open_readers.ts";
import { messageAt } from "./range.ts";
import { badPosition, ReadRefusal } from "./refusals.ts";
import type { ReadRights } from "./rights.ts";
import { Fifo } from "../../platform/collections/fifo.ts";

/** A piece ends after this many characters. The next is made when the socket has taken it. */
const PIECE_LENGTH = 32 * 1024;

interface ReaderStart {
  readonly offset: Offset;
  readonly cursor: RecordCursor | undefined;
  /** The caller asked for the oldest record, whichever that is by the time of the first read. */
  readonly atFloor: boolean;
}

export class RecordReader {
  /** The first offset that is not read. */
  end: Offset = Infinity;
  /** The number of records that `take` has begun. */
  taken = 0;
  /** The reading was given up, perhaps inside a record, so nothing more can be added to the answer. */
  abandoned = false;
  /** The lowest offset that has been neither taken nor skipped. */
  #at: Offset;
  #atFloor: boolean;
  /** The records below it are history that the caller has asked for, and their deletion is no alert. */
  readonly #owedFrom: Offset;
  /** The newest cursor that is known. Skipped records may have left it behind. */
  #known: RecordCursor | undefined;
  readonly #log: AppendCursor;
  /** The rest of the text of the record that is being taken. */
  #parts: Iterator<string> | undefined;
  #recordBytes = 0;
  #pieceLength = 0;
  /** What `take` has met and `load` has to wait for or to throw. */
  #obstacle: Promise<ReadRefusal | void> | undefined;

  constructor(
    readonly channel: AppendChannel,
    readonly filters: readonly string[] | undefined,
    readonly rights: ReadRights,
    start: ReaderStart,
    private readonly context: Context,
  ) {
    this.#at = start.offset;
    this.#atFloor = start.atFloor;
    this.#owedFrom = start.cursor === undefined ? channel.store.next() : start.offset;
    this.#known = start.cursor;
    const { store, tail } = channel;
    // A publisher may have its answer before the channel has told its subscribers of the record.
    // The store's end includes that record.
    const committed = {
      store,
      tail,
      get end() {
        return store.next();
      },
    };
    this.#log = new AppendCursor(
      committed,
      this.#at,
      () => filters,
      (at, floor) => this.#overtaken(at, floor),
      (start, end) => {
        if (start >= this.end) return;
        channel.passedGap(rights.caller.name, "consumer", start, Math.min(end, this.end));
      },
    );
    this.#log.flushedOnly = true;
  }

  get at(): Offset {
    return this.#at;
  }

  /** Whether a part of the range is flushed and has not been taken. */
  get behind(): boolean {
    return this.midRecord || this.#at < Math.min(this.end, flushedEnd(this.channel.store));
  }

  get midRecord(): boolean {
    return this.#parts !== undefined;
  }

  /**
   * An estimate of the memory that only this reader keeps. Records that are read ahead are shared.
   */
  get bytes(): number {
    return 3 * this.#pieceLength + (this.midRecord ? this.#recordBytes : 0);
  }

  /**
   * Returns the next piece of text, which may be empty and may end inside a record.
   * @param write gives the text of a record
   * @param most no record is begun once this many have been taken in all
   */
  take(write: (record: StoredRecord) => Iterator<string>, most = Infinity): string {
    let piece = "";
    for (;;) {
      if (this.#parts === undefined) {
        const record = piece.length < PIECE_LENGTH && this.taken < most ? this.#next() : undefined;
        if (record === undefined) break;
        this.#recordBytes = recordSize(record.message);
        this.#parts = write(record);
      } else if (piece.length >= 2 * PIECE_LENGTH) break;
      const part = this.#parts.next();
      if (part.done) this.#parts = undefined;
      else piece += part.value;
    }
    this.#pieceLength = piece.length;
    return piece;
  }

  /**
   * Waits for the reader's turn, and reads from storage if the next record is not in memory.
   * @throws ReadRefusal or StorageFailure. It never throws in the middle of a record.
   */
  async load(): Promise<void> {
    await readerTurn();
    if (this.midRecord) return;
    const obstacle = this.#obstacle;
    this.#obstacle = undefined;
    const refusal = await obstacle;
    if (refusal !== undefined) throw refusal;
    if (this.#peek() === undefined && this.behind) {
      await readInTurn(this.context.limits.maxMessageSize, async () => {
        // The caller may have left during the wait.
        if (this.behind) await this.#log.fetch();
      });
    }
    this.rights.checkLogin();
  }

  /** Moves on towards `offset`. The caller knows that no record before it matches the filters. */
  skipTo(offset: Offset): void {
    const to = Math.min(offset, flushedEnd(this.channel.store));
    if (to > this.#at) this.#moveTo(Math.min(to, this.end));
  }

  /** Frees the records that were read ahead. The reader can go on afterwards. */
  release(): void {
    this.#log.drop();
    this.#pieceLength = 0;
  }

  /** Frees all records, even one that is being taken. */
  abandon(): void {
    this.abandoned = true;
    this.#parts = undefined;
    this.end = this.#at;
    this.release();
  }

  /** Gives up in the middle of a record, because the broker needs its memory. */
  cutOff(): void {
    this.context.log.warn(
      "cut off an HTTP reader that held a large record while memory was short",
      {
        channel: this.channel.name,
        client: this.rights.caller.name,
      },
    );
    this.abandon();
  }

  /** The cursor behind the last record that was taken. It exists once a record has been taken. */
  get lastCursor(): string {
    const known = this.#known!;
    const plain = { after: known.after, checksum: known.checksum };
    const cursor = this.rights.choosesStart ? plain : signed(this.channel.name, plain);
    return cursorText(cursor);
  }

  /** Returns the cursor behind everything that was taken or skipped. */
  async cursor(): Promise<string> {
    this.#atFloor = false;
    const after = this.#at - 1;
    if (this.#known?.after !== after) {
      this.#known = { after, checksum: checksumOfSkipped(await messageAt(this.channel, after)) };
    }
    return this.lastCursor;
  }

  #next(): StoredRecord | undefined {
    while (this.#obstacle === undefined) {
      const record = this.#peek();
      if (record === undefined) return undefined;
      const { offset, message } = record;
      const verdict = this.rights.judge(message.topic);
      if (verdict === "skip") this.#moveTo(offset + 1);
      else if (verdict === "stop") this.#obstacle = Promise.resolve(this.#denied(offset));
      else if (verdict !== "send") {
        this.#obstacle = verdict;
        this.rights.askAhead(this.#log.upcoming());
      } else {
        const refusal = noRoomFor(message.payload.length);
        if (refusal !== undefined) return void (this.#obstacle = Promise.resolve(refusal));
        this.#moveTo(offset + 1);
        this.#known = { after: offset, checksum: checksumOfReceived(message) };
        this.#atFloor = false;
        this.taken++;
        return record;
      }
    }
  }

  #peek(): StoredRecord | undefined {
    if (this.#at >= this.end) return undefined;
    const record = this.#log.peek();
    this.#at = Math.min(this.#log.at, this.end);
    return this.#at < this.end ? record : undefined;
  }

  #moveTo(offset: Offset): void {
    this.#log.moveTo(this.#at = offset);
  }

  #denied(offset: Offset): ReadRefusal {
    return new ReadRefusal(
      "not-allowed",
      `this user may not read record ${offset} of channel ${this.channel.name}`,
    );
  }

  #overtaken(position: Offset, floor: Offset): void {
    if (this.#atFloor) return;
    const { channel, rights: { caller } } = this;
    // The caller is told of its loss, as a session that reconnects is.
    channel.passed(caller.name, "session", position, floor);
    if (floor > this.#owedFrom && this.end > this.#owedFrom) {
      this.context.readerLosses.passed({
        channel: channel.name,
        reader: caller.name,
        isAway: false,
      });
    }
    this.context.log.warn("retention removed records an HTTP reader had not been sent", {
      channel: channel.name,
      client: caller.name,
      lost: floor - position,
      floor,
    });
    this.#log.moveTo(position);
    throw badPosition("below-floor", channel.store);
  }
}

/** A reader encodes at most one piece in its turn, so this many take a few milliseconds. */
const READERS_A_TURN = 8;

const waiting = new Fifo<() => void>();

/**
 * Resolves in a later turn of the event loop, after the readers that have waited longer. Readers
 * thus share the event loop with all other clients.
 */
function readerTurn(): Promise<void> {
  return new Promise((resolve) => {
    if (waiting.length === 0) setImmediate(serve);
    waiting.push(resolve);
  });
}

function serve(): void {
  for (let served = 0; served < READERS_A_TURN; served++) waiting.shift()?.();
  if (waiting.length > 0) setImmediate(serve);
}
