import { matches } from "../../topics/filter.ts";
import type { Offset } from "../record.ts";
import { literalsOf } from "./levels.ts";
import { type Segment, SEGMENT_RECORDS, segmentOf } from "./segment.ts";

/** Past so many filters, reading every record is cheaper than a search for each of them. */
export const MOST_FILTERS = 1024;

/** What one read may do, in searches of a segment for a filter: a few milliseconds. */
export const WORK_A_READ = 4096;

/** So few records are looked at without a segment, and a small channel never has one. */
const FEW_RECORDS = 16;

/** What a store has of a log, as of one moment. */
export interface IndexedLog<Row> {
  /** The offset after its newest record. */
  readonly end: Offset;
  /** A segment with every record below `end` added, and how many had to be read for that. */
  segment(number: number, end: Offset): { readonly segment: Segment; readonly read: number };
  /** Calls `visit` with the records of a stretch, ascending, until it answers false. */
  walk(
    from: Offset,
    end: Offset,
    visit: (row: Row, offset: Offset, topic: string, bytes: number) => boolean,
  ): void;
}

export interface Wanted {
  readonly from: Offset;
  readonly filters: readonly string[];
  readonly max: number;
  readonly maxBytes: number;
}

const marks = new Uint8Array(SEGMENT_RECORDS);

export function matchesAny(filters: readonly string[], topic: string): boolean {
  return filters.some((filter) => matches(filter, topic));
}

/** `AppendStore.readMatching` for any store that has segments. */
export function select<Row>(
  log: IndexedLog<Row>,
  { from, filters, max, maxBytes }: Wanted,
): { readonly rows: Row[]; readonly next: Offset; readonly work: number } {
  const rows: Row[] = [];
  let bytes = 0;
  let work = 0;
  let stop: Offset | undefined;
  const spent = () => work + 16 * rows.length + bytes / 256;
  const visit = (row: Row, offset: Offset, topic: string, size: number) => {
    if (!matchesAny(filters, topic)) work++;
    else if ((bytes += size) > maxBytes && rows.length > 0) stop = offset;
    else if (rows.push(row) >= max) stop = offset + 1;
    return stop === undefined;
  };
  if (log.end - from <= FEW_RECORDS) {
    log.walk(from, log.end, visit);
    return { rows, next: stop ?? Math.max(from, log.end), work: spent() };
  }
  const literals = filters.map(literalsOf);
  let at = from;
  while (at < log.end && stop === undefined && work < WORK_A_READ) {
    const number = segmentOf(at);
    const end = Math.min(log.end, (number + 1) * SEGMENT_RECORDS);
    const { segment, read } = log.segment(number, end);
    const { first } = segment;
    work += 1 + filters.length + read / 4;
    marks.fill(0);
    let any = false;
    for (const each of literals) any = segment.mark(each, at - first, marks) || any;
    for (let place = any ? marks.indexOf(1) : -1; place >= 0 && first + place < end;) {
      const begin = first + place;
      while (first + place < end && marks[place] === 1) place++;
      log.walk(begin, first + place, visit);
      place = stop === undefined ? marks.indexOf(1, place) : -1;
    }
    at = end;
  }
  return { rows, next: stop ?? at, work: spent() };
}
