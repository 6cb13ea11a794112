import { matches } from "../../topics/filter.ts";
import type { Offset } from "../record.ts";
import { literalsOf } from "./levels.ts";
import { type Segment, SEGMENT_RECORDS, segmentOf } from "./segment.ts";

/** With more filters than this, reading every record is cheaper than using the index. */
export const MOST_FILTERS = 1024;

/**
 * The maximum amount of work in one read by topic filter, chosen so that a read takes a few
 * milliseconds. One unit of work is a search of one index segment for one filter.
 */
export const WORK_A_READ = 4096;

/** Up to this many records are checked directly, so a small channel never builds an index. */
const FEW_RECORDS = 16;

/** A consistent view of a log and its topic index. */
export interface IndexedLog<Row> {
  /** The offset after the log's newest record. */
  readonly end: Offset;
  /** First adds any missing records before `end` to the segment. `read` is their number. */
  segment(number: number, end: Offset): { readonly segment: Segment; readonly read: number };
  /** Visits the records from `from` up to but excluding `end`, until `visit` returns false. */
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
  readonly toErase?: boolean;
}

const marks = new Uint8Array(SEGMENT_RECORDS);

export function matchesAny(filters: readonly string[], topic: string): boolean {
  return filters.some((filter) => matches(filter, topic));
}

/** Reads one page of the matching records, and uses the topic index to skip the others. */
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
