import type { Partitions } from "../../topics/partition.ts";
import type { OffsetRanges } from "../logs/offset_ranges.ts";
import type { Offset } from "../record.ts";

/**
 * Goes with a session's position while its filters stand at different places in a log. The position
 * is still the lowest offset that the session is owed, so the loss of all these fields repeats records
 * and skips none.
 *
 * Even an empty value says that the records may not have been sent in the order of their offsets.
 */
export interface FilterProgress {
  /** Where a filter that is added now begins, oldest first. */
  readonly beginnings?: readonly StoredBeginning[];
  /** Each of these filters gets no record below its offset. */
  readonly starts?: readonly (readonly [filter: string, start: Offset])[];
  /** The records that are not sent again. */
  readonly passed?: readonly PassedRecords[];
  /** The records that are still owed, whatever `starts` and `passed` say. Ascending. */
  readonly unacknowledged?: readonly Offset[];
  /** Further records that are not sent again. Ascending. */
  readonly acknowledged?: readonly Offset[];
  /** How far the session had read before it went back. */
  readonly reached?: Offset;
}

export interface StoredBeginning {
  readonly offset: Offset;
  /** In Unix ms. It is absent while the next connection may still get the whole time again. */
  readonly endsAt?: number;
}

export interface PassedRecords {
  /** Empty for every topic. */
  readonly filter: string;
  readonly partitions?: Partitions;
  readonly ranges: OffsetRanges;
}
