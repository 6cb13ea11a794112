import type { GroupImage, Hold, Job, Position, SessionImage, StoreKind } from "../contract.ts";
import type { PackedRecords } from "../snapshot/packed_records.ts";
import type { Offset, StoredRecord } from "../record.ts";

/**
 * The contents of one in-memory channel, as saved to and restored from a snapshot. Messages are
 * immutable, so the lists share them with the live channel. Lists that do not apply to the kind of
 * channel are empty.
 */
export interface ChannelSnapshot {
  readonly name: string;
  readonly kind: StoreKind;
  readonly next: Offset;
  readonly floor: Offset;
  /**
   * The older records of an `append` channel, encoded as in a snapshot file. The newer records are
   * objects, in the field `records`.
   */
  readonly packed?: PackedRecords;
  /**
   * The stored messages of an `append` or `latest` channel. For a queue, this list is empty and the
   * messages are in `jobs`.
   *
   * - `append` (a message log): the list is always in offset order.
   * - `latest` (the last value of each topic): the list includes markers for deleted topics. It is
   *   in offset order only when loaded from a snapshot.
   */
  readonly records: readonly StoredRecord[];
  /** The jobs of a queue in offset order. */
  readonly jobs: readonly Job[];
  /**
   * The offset that each consumer has reached in a message log (an `append` channel). The broker's
   * internal log for offline sessions is an exception: its offsets are kept with each session.
   */
  readonly positions: readonly Position[];
  readonly holds: readonly Hold[];
}

/** A consistent copy of all data in in-memory storage. */
export interface ProviderState {
  readonly channels: readonly ChannelSnapshot[];
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
}
