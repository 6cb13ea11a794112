/**
 * A view of the stored channels that needs no configuration, takes no lock and changes nothing. A
 * broker may be using the data. No transaction stays open between two calls, so a slow caller holds
 * up neither a checkpoint nor a vacuum.
 */
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { Position, StoreKind } from "../contract.ts";
import type { Offset, StoredRecord } from "../record.ts";

export interface ChannelCounters {
  readonly name: string;
  readonly kind: StoreKind;
  readonly floor: Offset;
  readonly next: Offset;
}

export interface ChannelContents {
  /** It includes the deletion markers of values and the placeholders of erased records. */
  readonly records: number;
  /** The deletion markers among them. */
  readonly deletions: number;
  /** As counted against a size limit. */
  readonly bytes: number;
  /** Both are undefined if the channel is empty. */
  readonly offsets: readonly [first: Offset, last: Offset] | undefined;
  /** In a log, the times of the first and the last record. Elsewhere, the lowest and the highest. */
  readonly times: readonly [first: Nanoseconds, last: Nanoseconds] | undefined;
}

export interface RecordSelection {
  readonly from: Offset;
  /** The first offset that is not read. */
  readonly end: Offset;
  /** Lets a source skip records. It may still return some that do not match. */
  readonly filters?: readonly string[] | undefined;
}

/** Stands where records are missing or cannot be trusted. */
export interface DamagedRecords {
  /** A sentence that names them. */
  readonly damage: string;
}

export type RecordOrDamage = StoredRecord | DamagedRecords;

export interface ChannelData extends AsyncDisposable {
  /** When the snapshots were saved. It is undefined for a database, which is always current. */
  readonly savedAt?: Nanoseconds | undefined;
  /** Leaves out the broker's own stores, and sorts by name. */
  names(): Promise<string[]>;
  /** Also finds the broker's own stores. */
  channel(name: string): Promise<ChannelCounters | undefined>;
  contents(channel: ChannelCounters): Promise<ChannelContents>;
  positions(channel: ChannelCounters): Promise<Pick<Position, PositionField>[]>;
  /** Counts the values of a `latest` channel whose offset is at least `from`. */
  countValues(channel: ChannelCounters, from: Offset): Promise<number>;
  /** The topic filters of the durable sessions. */
  subscriptions(): Promise<[clientId: string, filter: string][]>;
  /**
   * Yields small pages. Values are in the byte order of their topics, and all else is in the order
   * of offsets.
   * @throws OvertakenByRetention
   */
  pages(channel: ChannelCounters, selection: RecordSelection): AsyncIterable<RecordOrDamage[]>;
  /** As in `AppendStore`, but returns the channel's next offset if there is no such record. */
  firstAtOrAfter(channel: ChannelCounters, time: Nanoseconds, from: Offset): Promise<Offset>;
  /** Returns undefined if the value is absent or damaged. */
  value(channel: string, topic: string): Promise<StoredRecord | undefined>;
}

type PositionField = "reader" | "offset" | "acknowledgedRanges";

/** A running broker has deleted records of a log before they were read. */
export class OvertakenByRetention extends Error {
  constructor(readonly from: Offset, readonly floor: Offset) {
    super(`retention has deleted the records from offset ${from} to ${floor - 1} meanwhile`);
  }
}

export function isOwnStore(name: string): boolean {
  return /^\$(bridge|saguin)\//.test(name);
}

/** Returns undefined if the record or job is absent or damaged. */
export async function recordAt(
  source: ChannelData,
  channel: ChannelCounters,
  offset: Offset,
): Promise<StoredRecord | undefined> {
  if (offset < channel.floor || offset >= channel.next) return undefined;
  try {
    for await (const page of source.pages(channel, { from: offset, end: offset + 1 })) {
      for (const found of page) if ("message" in found) return found;
    }
  } catch (error) {
    if (!(error instanceof OvertakenByRetention)) throw error;
  }
  return undefined;
}
