/**
 * Reads a snapshot of channels in pieces, so that its size does not matter. The file stays open, so a
 * broker that stops and replaces it does not disturb the reading.
 */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { ChannelContents, ChannelCounters } from "../channels/channel_data.ts";
import type { Position } from "../contract.ts";
import { type Offset, recordSize, type StoredRecord } from "../record.ts";
import { ByteReader } from "./encoding/byte_reader.ts";
import { crc32c } from "../hashes/crc32c.ts";
import { decodeHold, decodeJob, decodePosition } from "./encoding/decode.ts";
import { decodeRecord } from "./encoding/decode_record.ts";
import { checkBeginning, checkSum, readHeader } from "./encoding/file_header.ts";
import {
  BODY_AT,
  CHECKSUM_BYTES,
  FileKind,
  SnapshotFault,
  STORE_KINDS,
} from "./encoding/format.ts";

const WINDOW_BYTES = 256 * 1024;
const BLOCK_RECORDS = 512;

/** Consecutive records, which are read at once. */
interface SnapshotBlock {
  readonly start: number;
  end: number;
  readonly first: Offset;
  last: Offset;
  newest: Nanoseconds;
}

export interface IndexedChannel extends ChannelCounters {
  readonly contents: ChannelContents;
  readonly positions: Position[];
  readonly blocks: readonly SnapshotBlock[];
}

export class ChannelFile implements Disposable {
  readonly channels: readonly IndexedChannel[];
  readonly writtenAt: Nanoseconds;
  readonly #file: Deno.FsFile;
  readonly #format: number;
  readonly #end: number;
  /** The part of the file that `#next` decodes, and where it begins. */
  #window = new ByteReader(new Uint8Array(0));
  #windowAt = BODY_AT;

  /**
   * Reads the file twice: for its checksum, and for the index. Throws a SnapshotFault.
   * @param onlyCounts true to read no further than the number of the last channel's records. The
   *   checksum is then not checked, and that channel has no index, size, deletions or positions.
   */
  constructor(path: string, onlyCounts = false) {
    this.#file = Deno.openSync(path);
    try {
      const { size } = this.#file.statSync();
      const beginning = this.#bytes(0, Math.min(size, BODY_AT));
      checkBeginning(beginning, size);
      this.#end = size - CHECKSUM_BYTES;
      if (!onlyCounts) checkSum(this.#checksum(), this.#bytes(this.#end, size));
      const { header, format } = readHeader(beginning, FileKind.Channels);
      this.writtenAt = header.writtenAt;
      this.#format = format;
      this.channels = this.#list((isLast) => this.#channel(onlyCounts && isLast));
    } catch (error) {
      this.#file.close();
      throw error;
    }
  }

  /** Yields the records that lie between two places of the file, each with the places of its own. */
  *records(
    { kind }: ChannelCounters,
    start: number,
    end: number,
  ): Generator<[record: StoredRecord, start: number, end: number]> {
    const from = new ByteReader(this.#bytes(start, end), this.#format);
    while (from.left > 0) {
      const at = from.at;
      yield [kind === "queue" ? decodeJob(from) : decodeRecord(from), start + at, start + from.at];
    }
  }

  #checksum(): number {
    const buffer = new Uint8Array(WINDOW_BYTES);
    let checksum = 0;
    for (let at = 0; at < this.#end; at += WINDOW_BYTES) {
      checksum = crc32c(this.#fill(buffer.subarray(0, this.#end - at), at), checksum);
    }
    return checksum;
  }

  #channel(onlyCount: boolean): IndexedChannel {
    const counters = this.#next((from) => ({
      name: from.text(),
      kind: STORE_KINDS[from.oneOf(STORE_KINDS.length)],
      next: from.offset(),
      floor: from.offset(),
    }));
    if (onlyCount) {
      const records = this.#next((from) => from.u32());
      const contents = { records, deletions: 0, bytes: 0, offsets: undefined, times: undefined };
      return { ...counters, contents, positions: [], blocks: [] };
    }
    const records = this.#records(counters);
    const hasPositions = counters.kind === "append";
    const positions = hasPositions ? this.#list(() => this.#next(decodePosition)) : [];
    this.#list(() => void this.#next(decodeHold));
    return { ...counters, ...records, positions };
  }

  #records({ name, kind }: ChannelCounters): Pick<IndexedChannel, "contents" | "blocks"> {
    const records = this.#next((from) => from.u32());
    const blocks: SnapshotBlock[] = [];
    let times: [Nanoseconds, Nanoseconds] | undefined;
    let bytes = 0;
    let deletions = 0;
    let inBlock = 0;
    for (let count = 0; count < records; count++) {
      const start = this.#at;
      const { offset, message } = this.#next(kind === "queue" ? decodeJob : decodeRecord);
      const time = message.timestamp;
      let block = blocks.at(-1);
      if (offset <= (block?.last ?? 0)) {
        throw new SnapshotFault(`contradicts itself: channel ${name} has offsets out of order`);
      }
      if (!block || ++inBlock === BLOCK_RECORDS || start - block.start >= WINDOW_BYTES) {
        blocks.push(block = { start, end: start, first: offset, last: offset, newest: time });
        inBlock = 0;
      }
      block.end = this.#at;
      block.last = offset;
      if (time > block.newest) block.newest = time;
      bytes += recordSize(message);
      if (kind === "latest" && message.payload.length === 0) deletions++;
      if (time === 0n) continue;
      times ??= [time, time];
      if (kind === "append" || time > times[1]) times[1] = time;
      else if (time < times[0]) times[0] = time;
    }
    const offsets = records === 0 ? undefined : [blocks[0].first, blocks.at(-1)!.last] as const;
    return { blocks, contents: { records, deletions, bytes, offsets, times } };
  }

  get #at(): number {
    return this.#windowAt + this.#window.at;
  }

  #list<T>(read: (isLast: boolean) => T): T[] {
    const length = this.#next((from) => from.u32());
    return Array.from({ length }, (_, at) => read(at === length - 1));
  }

  /** The checksum is right, so a fault means that the item goes on beyond the window. */
  #next<T>(decode: (from: ByteReader) => T): T {
    const start = this.#at;
    for (;;) {
      try {
        return decode(this.#window);
      } catch (error) {
        const seen = this.#windowAt + this.#window.body.length;
        if (!(error instanceof SnapshotFault) || seen === this.#end) throw error;
        const end = Math.min(this.#end, start + Math.max(WINDOW_BYTES, 2 * (seen - start)));
        this.#window = new ByteReader(this.#bytes(start, end), this.#format);
        this.#windowAt = start;
      }
    }
  }

  #bytes(start: number, end: number): Uint8Array {
    return this.#fill(new Uint8Array(end - start), start);
  }

  #fill(bytes: Uint8Array, start: number): Uint8Array {
    this.#file.seekSync(start, Deno.SeekMode.Start);
    for (let at = 0; at < bytes.length;) {
      const read = this.#file.readSync(bytes.subarray(at));
      if (read === null) throw new SnapshotFault("has become shorter meanwhile");
      at += read;
    }
    return bytes;
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}
