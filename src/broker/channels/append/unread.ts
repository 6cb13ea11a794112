import type { OffsetRanges } from "../../../storage/logs/offset_ranges.ts";
import type { Message, Offset } from "../../../storage/record.ts";

/** What a reader of an append channel has yet to finish. */
export interface Unread {
  /** The number of its own records that it has read and not finished. */
  readonly open: number;
  /** The lowest offset that it has not looked at. */
  readonly from: Offset;
  /** The offsets from there on that it needs no more, or undefined if only storage has them. */
  readonly done: OffsetRanges | undefined;
}

/** Says which records of a channel are for one reader. */
export interface ReaderTopics {
  /** Undefined if all records must be read. */
  readonly filters: readonly string[] | undefined;
  /** Decides on a record that matches the filters. */
  gets(message: Message, offset: Offset): boolean;
  /** False if the reader may get fewer records than `gets` says. */
  readonly sure: boolean;
}

export interface BridgeReader {
  readonly backlog: Unread;
  readonly topics: ReaderTopics;
}
