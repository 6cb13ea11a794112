import { bisect } from "../../../platform/collections/bisect.ts";
import { adjustForClockStep, type Nanoseconds } from "../../../platform/time/clock.ts";
import { type Offset, recordSize, type StoredRecord } from "../../record.ts";
import { ByteReader } from "./byte_reader.ts";
import { decodeRecord, SMALLEST } from "./decode_record.ts";

/** The target size of a chunk, whose memory is freed when its last record is removed. */
const PIECE_BYTES = 256 * 1024;

const SMALLEST_PIECE = 1024;

/** A buffer of consecutive records, encoded as in a snapshot file. */
interface RecordChunk {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The byte position of each record in `bytes`. */
  readonly starts: ArrayLike<number>;
  readonly firstOffset: Offset;
}

/**
 * Holds the records of an `append` channel in memory as encoded bytes, and decodes them on demand.
 * This takes a third of the memory that objects would. The encoding is that of the snapshot file,
 * so startup need not decode the records.
 *
 * The records are grouped into chunks, and the oldest chunk is removed first.
 *
 * At startup, all chunks point into one large buffer: the loaded file. That buffer stays in memory
 * until no chunk points into it. To free it sooner, whenever the class removes the oldest chunk, it
 * also copies the newest remaining chunk out of the large buffer. With 100 chunks, the buffer is
 * free after 50 removals instead of 100.
 */
export class PackedRecords {
  #pieces: RecordChunk[];
  /** The index of the oldest remaining record in the first chunk. */
  #head = 0;
  #length: number;
  /** How many chunks at the end have their own buffer. The others share that of the loaded file. */
  #moved = 0;
  /** The last chunk, while records can still be appended to it. */
  #open: { readonly bytes: Uint8Array; readonly starts: number[]; used: number } | undefined;
  #reader: ByteReader | undefined;
  #readerOf: RecordChunk | undefined;

  private constructor(pieces: RecordChunk[], length: number, readonly bytes: number) {
    this.#pieces = pieces;
    this.#length = length;
  }

  static none(): PackedRecords {
    return new PackedRecords([], 0, 0);
  }

  /** The file's checksum must be valid. Throws a SnapshotFault if a record is damaged. */
  static read(from: ByteReader): PackedRecords {
    const count = from.count(SMALLEST.record);
    const scan = new PlainScan(from.body);
    const pieces: RecordChunk[] = [];
    let starts: number[] = [];
    let begin = from.at;
    let size = 0;
    const cut = () => {
      if (starts.length > 0) pieces.push(pieceOf(from.body.subarray(begin, from.at), starts));
      starts = [];
      begin = from.at;
    };
    for (let i = 0; i < count; i++) {
      const start = from.at;
      let end = scan.end(start);
      if (end >= 0) size += scan.size;
      else {
        // The record is unusual or damaged. The full decoder handles both cases.
        size += recordSize(decodeRecord(from).message);
        end = from.at;
      }
      if (end - begin > PIECE_BYTES && starts.length > 0) {
        from.at = start;
        cut();
      }
      starts.push(start - begin);
      from.at = end;
    }
    cut();
    return new PackedRecords(pieces, count, size);
  }

  get length(): number {
    return this.#length;
  }

  get first(): Offset | undefined {
    return this.#length === 0 ? undefined : offsetAt(this.#pieces[0], this.#head);
  }

  get last(): Offset | undefined {
    if (this.#length === 0) return undefined;
    const piece = this.#pieces[this.#pieces.length - 1];
    return offsetAt(piece, piece.starts.length - 1);
  }

  firstTime(): Nanoseconds {
    return timeAt(this.#pieces[0], this.#head);
  }

  /** Appends a copy. `held`, the approximate bytes of all records, sizes a new buffer. */
  push(record: Uint8Array, held: number): void {
    const open = this.#open;
    this.#length++;
    if (open !== undefined && open.used + record.length <= open.bytes.length) {
      open.bytes.set(record, open.used);
      open.starts.push(open.used);
      open.used += record.length;
      return;
    }
    this.#close();
    const room = Math.min(PIECE_BYTES, Math.max(SMALLEST_PIECE, held / 4));
    const bytes = new Uint8Array(Math.max(1, Math.floor(room / record.length)) * record.length);
    bytes.set(record);
    const starts = [0];
    this.#open = { bytes, starts, used: record.length };
    this.#pieces.push({ ...pieceOf(bytes, starts), starts });
    this.#moved++;
  }

  #close(): void {
    if (this.#open === undefined) return;
    const { bytes, starts, used } = this.#open;
    const filled = used < 0.9 * bytes.length ? bytes.slice(0, used) : bytes.subarray(0, used);
    this.#pieces[this.#pieces.length - 1] = pieceOf(filled, starts);
    this.#open = undefined;
  }

  /** Corrects the timestamps from offset `from` on, in place, after the wall clock has jumped. */
  restamp(from: Offset): void {
    this.#places(from, (piece, place) => {
      piece.view.setBigInt64(
        placeOfTime(piece, place),
        adjustForClockStep(timeAt(piece, place)),
        true,
      );
      return true;
    });
  }

  /** Removes the first record and returns its size in bytes, as counted against size limits. */
  shift(): number {
    const [piece] = this.#pieces;
    const size = sizeAt(piece, this.#head);
    this.#length--;
    if (++this.#head === piece.starts.length) {
      this.#pieces.shift();
      this.#head = 0;
      if (this.#length === 0) this.#open = undefined;
      this.#moveOne();
    }
    return size;
  }

  /** Copies the last chunk that shares the loaded file's buffer, so that it can be freed. */
  #moveOne(): void {
    this.#reader = this.#readerOf = undefined;
    const { length } = this.#pieces;
    if (this.#moved >= length) return;
    this.#moved++;
    const at = length - this.#moved;
    const { bytes, starts } = this.#pieces[at];
    this.#pieces[at] = pieceOf(bytes.slice(), starts);
  }

  /** Stops when `visit` returns false. */
  walk(from: Offset, visit: (record: StoredRecord) => boolean): void {
    this.#places(
      from,
      (piece, place) => visit(decodeRecord(this.#readerAt(piece, piece.starts[place]))),
    );
  }

  /** Like `walk`, but decodes only the offset, timestamp and topic. */
  walkHeads(
    from: Offset,
    visit: (offset: Offset, time: Nanoseconds, topic: string) => boolean,
  ): void {
    this.#places(from, (piece, place) => {
      const id = piece.starts[place] + 8;
      const topic = this.#readerAt(piece, id + 4 + piece.view.getUint32(id, true)).text();
      return visit(offsetAt(piece, place), timeAt(piece, place), topic);
    });
  }

  *encoded(): Generator<Uint8Array> {
    this.#close();
    for (let i = 0; i < this.#pieces.length; i++) {
      const { bytes, starts } = this.#pieces[i];
      yield i === 0 ? bytes.subarray(starts[this.#head]) : bytes;
    }
  }

  *offsets(): Generator<Offset> {
    for (let i = 0; i < this.#pieces.length; i++) {
      const piece = this.#pieces[i];
      for (let place = i === 0 ? this.#head : 0; place < piece.starts.length; place++) {
        yield offsetAt(piece, place);
      }
    }
  }

  /** The copy shares the chunks. Removing records from this object does not affect it. */
  copy(): PackedRecords {
    this.#close();
    const copy = new PackedRecords([...this.#pieces], this.#length, this.bytes);
    copy.#head = this.#head;
    copy.#moved = this.#moved;
    return copy;
  }

  #places(from: Offset, visit: (piece: RecordChunk, place: number) => boolean): void {
    const pieces = this.#pieces;
    const at = bisect(0, pieces.length, (i) => pieces[i].firstOffset <= from);
    for (let i = Math.max(0, at - 1); i < pieces.length; i++) {
      const piece = pieces[i];
      const head = i === 0 ? this.#head : 0;
      for (let place = placeOf(piece, from, head); place < piece.starts.length; place++) {
        if (!visit(piece, place)) return;
      }
    }
  }

  #readerAt(piece: RecordChunk, at: number): ByteReader {
    if (this.#readerOf !== piece) {
      this.#readerOf = piece;
      this.#reader = new ByteReader(piece.bytes);
    }
    const reader = this.#reader!;
    reader.at = at;
    return reader;
  }
}

function pieceOf(bytes: Uint8Array, starts: ArrayLike<number>): RecordChunk {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return { bytes, view, starts: Uint32Array.from(starts), firstOffset: offsetOf(view, 0) };
}

function offsetAt({ view, starts }: RecordChunk, place: number): Offset {
  return offsetOf(view, starts[place]);
}

function offsetOf(view: DataView, at: number): Offset {
  return view.getUint32(at + 4, true) * 0x1_0000_0000 + view.getUint32(at, true);
}

function timeAt(piece: RecordChunk, place: number): Nanoseconds {
  return piece.view.getBigInt64(placeOfTime(piece, place), true);
}

/** The timestamp follows the offset, message id and topic. */
function placeOfTime({ view, starts }: RecordChunk, place: number): number {
  let at = starts[place] + 8;
  at += 4 + view.getUint32(at, true);
  return at + 4 + view.getUint32(at, true);
}

/** The size that counts against limits: the id, topic, User Properties and payload. */
function sizeAt({ view, starts }: RecordChunk, place: number): number {
  let size = 0;
  let at = starts[place] + 8;
  const add = () => {
    const length = view.getUint32(at, true);
    at += 4 + length;
    size += length;
  };
  add();
  add();
  at += 8;
  const headers = view.getUint32(at, true);
  at += 4;
  for (let i = 0; i < headers * 2; i++) add();
  add();
  return size;
}

/** Returns the index of the first record from `head` on whose offset is at least `offset`. */
function placeOf(piece: RecordChunk, offset: Offset, head: number): number {
  return bisect(head, piece.starts.length, (i) => offsetAt(piece, i) < offset);
}

/** The largest value of an offset's upper 32 bits that keeps the offset below 2^53. */
const HIGHEST_UPPER = 0x1f_ffff;

/**
 * Quickly validates an encoded record and finds its end, without decoding it. It handles only
 * common records, with ASCII strings and valid lengths and numbers. For any other record the result
 * is -1, and the caller must use the full decoder.
 *
 * Each private method returns -1 if it is given -1, so one check at the end is enough.
 */
class PlainScan {
  /** The size in bytes of the last scanned record, as counted against size limits. */
  size = 0;
  readonly #view: DataView;
  readonly #end: number;

  constructor(private readonly body: Uint8Array) {
    this.#view = new DataView(body.buffer, body.byteOffset, body.byteLength);
    this.#end = body.byteLength;
  }

  /** Returns -1 if the record is unusual or damaged, and must be read by the full decoder. */
  end(start: number): number {
    const view = this.#view;
    if (start + SMALLEST.record > this.#end || view.getUint32(start + 4, true) > HIGHEST_UPPER) {
      return -1;
    }
    const id = start + 8;
    const topic = this.#text(id);
    const time = this.#text(topic);
    if (time < 0 || time + 12 > this.#end) return -1;
    let at = time + 12;
    const headers = view.getUint32(time + 8, true);
    // Each header has two strings, and each string takes at least four bytes.
    if (headers * 8 > this.#end - at) return -1;
    let size = time - id - 8;
    for (let i = 0; i < headers; i++) {
      const begin = at;
      at = this.#text(this.#text(at));
      if (at < 0) return -1;
      size += at - begin - 8;
    }
    const payload = at;
    at = this.#bytes(payload);
    if (at < 0) return -1;
    this.size = size + at - payload - 4;
    at = this.#properties(at);
    at = this.#below(at, 2); // retain
    at = this.#text(this.#text(at)); // bridge, client
    at = this.#below(at, 3); // QoS
    at = this.#below(at, 2); // group copy
    return this.#text(at);
  }

  #properties(at: number): number {
    if (at < 0 || at + 5 > this.#end) return -1;
    const { body } = this;
    if (this.#view.getUint32(at, true) === 0 && body[at + 4] === 0) return at + 5;
    at = this.#has(at) ? this.#text(at + 1) : this.#below(at, 2);
    at = this.#has(at) ? this.#text(at + 1) : this.#below(at, 2);
    at = this.#has(at) ? this.#bytes(at + 1) : this.#below(at, 2);
    at = this.#has(at) ? this.#below(at + 1, 2) : this.#below(at, 2);
    if (!this.#has(at)) return this.#below(at, 2);
    return at + 5 > this.#end ? -1 : at + 5;
  }

  #has(at: number): boolean {
    return at >= 0 && at < this.#end && this.body[at] === 1;
  }

  #below(at: number, count: number): number {
    return at < 0 || at >= this.#end || this.body[at] >= count ? -1 : at + 1;
  }

  #bytes(at: number): number {
    if (at < 0 || at + 4 > this.#end) return -1;
    const stop = at + 4 + this.#view.getUint32(at, true);
    return stop > this.#end ? -1 : stop;
  }

  #text(at: number): number {
    const stop = this.#bytes(at);
    if (stop < 0) return -1;
    const view = this.#view;
    let i = at + 4;
    for (; i + 4 <= stop; i += 4) if (view.getInt32(i, true) & 0x80808080) return -1;
    for (; i < stop; i++) if (this.body[i] > 0x7f) return -1;
    return stop;
  }
}
