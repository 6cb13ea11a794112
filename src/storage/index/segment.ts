import type { Offset } from "../record.ts";
import { HASHED_LEVELS, hashLevels, type Literal } from "./levels.ts";

/** Offsets of one segment. Stored segments are numbered by it, so it never changes. */
export const SEGMENT_RECORDS = 2048;

/** The number of the segment that an offset lies in. */
export function segmentOf(offset: Offset): number {
  return Math.floor(offset / SEGMENT_RECORDS);
}

const hashes = new Int32Array(HASHED_LEVELS);

/**
 * The topics of consecutive records of a log, as 16 bits of hash for each level. A level that is the same
 * in all of them is one number, so `fleet/<vehicle>/command` takes two bytes a record. A segment says
 * where a filter may match; whether it does is decided on the topic itself.
 */
export class Segment {
  readonly first: Offset;
  /** Every record below this offset was added. */
  end: Offset;
  readonly #columns: (Uint16Array | number)[] = [];

  constructor(number: number) {
    this.first = this.end = number * SEGMENT_RECORDS;
  }

  /** About what it takes in memory. */
  get bytes(): number {
    return 256 + 2 * SEGMENT_RECORDS * this.#columns.filter((c) => typeof c !== "number").length;
  }

  /** Records are added in the order of their offsets. */
  add(offset: Offset, topic: string): void {
    const columns = this.#columns;
    const levels = hashLevels(topic, hashes);
    const isFirst = columns.length === 0;
    while (columns.length < levels) columns.push(isFirst ? hashes[columns.length] & 0xffff : 0);
    for (let level = 0; level < columns.length; level++) {
      const hash = level < levels ? hashes[level] & 0xffff : 0;
      let column = columns[level];
      if (column === hash) continue;
      if (typeof column === "number") {
        column = columns[level] = new Uint16Array(SEGMENT_RECORDS).fill(column);
      }
      column[offset - this.first] = hash;
    }
    this.end = offset + 1;
  }

  /** Whether every filter that matches `topic` finds `offset`. */
  has(offset: Offset, topic: string): boolean {
    return hashes.subarray(0, hashLevels(topic, hashes)).every((hash, level) => {
      const column = this.#columns[level];
      return (typeof column === "object" ? column[offset - this.first] : column) ===
        (hash & 0xffff);
    });
  }

  /** Marks the places from `from` on whose topics may have all of `literals`. False: there is none. */
  mark(literals: readonly Literal[], from: number, marks: Uint8Array): boolean {
    const varying: [column: Uint16Array, hash: number][] = [];
    for (const { level, hash } of literals) {
      const column = this.#columns[level];
      if (typeof column === "object") varying.push([column, hash & 0xffff]);
      else if (column !== (hash & 0xffff)) return false;
    }
    if (varying.length === 0) {
      marks.fill(1, from);
      return true;
    }
    // The columns take turns to leap to their next hit, until all stand at the same place.
    let any = false;
    for (let place = from, agreed = 0, turn = 0;; turn = (turn + 1) % varying.length) {
      const hit = varying[turn][0].indexOf(varying[turn][1], place);
      if (hit < 0) return any;
      agreed = hit === place ? agreed + 1 : 1;
      place = hit;
      if (agreed < varying.length) continue;
      marks[place++] = 1;
      agreed = 0;
      any = true;
    }
  }

  /** For each level, how many hashes it has and then those; 16 bits each, little-endian as every target is. */
  encode(): Uint8Array {
    const columns = this.#columns.map((column) => typeof column === "number" ? [column] : column);
    const words = new Uint16Array(columns.reduce((sum, { length }) => sum + 1 + length, 0));
    let at = 0;
    for (const column of columns) {
      words[at++] = column.length;
      words.set(column, at);
      at += column.length;
    }
    return new Uint8Array(words.buffer);
  }

  /** A whole segment as `encode` wrote it; undefined for other bytes. */
  static decode(number: number, bytes: Uint8Array): Segment | undefined {
    if (bytes.byteLength % 2 !== 0) return undefined;
    const words = new Uint16Array(new Uint8Array(bytes).buffer);
    const segment = new Segment(number);
    for (let at = 0; at < words.length;) {
      const count = words[at++];
      if (count !== 1 && count !== SEGMENT_RECORDS || at + count > words.length) return undefined;
      segment.#columns.push(count === 1 ? words[at] : words.subarray(at, at + count));
      at += count;
    }
    segment.end += SEGMENT_RECORDS;
    return segment;
  }
}
