import type { GroupImage, Hold, Job, Position, SessionImage, StoreKind } from "../contract.ts";
import type { PackedRecords } from "../snapshot/packed_records.ts";
import type { Offset, StoredRecord } from "../record.ts";

/**
 * The contents of one in-memory store, as saved to and restored from a snapshot. Records, jobs and
 * holds are immutable, so the lists share them with the store. Lists that do not apply to the
 * store's kind are empty.
 */
export interface ChannelSnapshot {
  readonly name: string;
  readonly kind: StoreKind;
  readonly next: Offset;
  readonly floor: Offset;
  /**
   * The older records of an append store, in snapshot encoding. Their offsets are below those in
   * `records`.
   */
  readonly packed?: PackedRecords;
  /**
   * The records of an append store in offset order, or the values and deletion markers of a latest
   * store. Values are in offset order only when restored from a snapshot.
   */
  readonly records: readonly StoredRecord[];
  /** The jobs of a queue in offset order. */
  readonly jobs: readonly Job[];
  /**
   * The reader positions of an append store. The sessions' cursors in the broadcast log are in
   * `SessionImage` instead.
   */
  readonly positions: readonly Position[];
  readonly holds: readonly Hold[];
}

/** A consistent copy of all data in a memory provider. */
export interface ProviderState {
  readonly channels: readonly ChannelSnapshot[];
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
}
