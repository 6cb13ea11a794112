import type { ChannelCounters } from "../channels/channel_data.ts";
import type { GroupImage, Hold, Job, Position, SessionImage } from "../contract.ts";
import type { PackedRecords } from "../snapshot/encoding/packed_records.ts";
import type { StoredRecord } from "../record.ts";

/**
 * Messages are immutable, so the lists share them with the live channel. Lists that do not apply to
 * the kind of channel are empty.
 */
export interface ChannelSnapshot extends ChannelCounters {
  /** The older records of an `append` channel, still encoded. The newer ones are in `records`. */
  readonly packed?: PackedRecords;
  /**
   * The records of an `append` channel are in offset order. Those of a `latest` channel include
   * tombstones, and are in offset order only when loaded from a snapshot.
   */
  readonly records: readonly StoredRecord[];
  /** In offset order. */
  readonly jobs: readonly Job[];
  /** The positions in the broadcast log are not here, but with each session. */
  readonly positions: readonly Position[];
  readonly holds: readonly Hold[];
}

/** A consistent copy of all data of a memory provider. */
export interface ProviderState {
  readonly channels: readonly ChannelSnapshot[];
  readonly sessions: readonly SessionImage[];
  readonly groups: readonly GroupImage[];
  /** As in `Provider.saveFirst`. */
  readonly savedFirst?: string | undefined;
}
