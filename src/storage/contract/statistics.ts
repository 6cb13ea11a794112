/** What a provider reports about itself. */

/**
 * Why a group of publishes was committed: it was full (`records`), the commit interval ended, the
 * database had finished the previous commit, or batching is off.
 */
export type ClosedBy = "records" | "interval" | "commit" | "unbatched";

export interface FileStatistics {
  /** The commits of publishes since the start. `publishRecords` counts their publishes. */
  readonly publishCommits: Readonly<Record<ClosedBy, number>>;
  readonly publishRecords: number;
  /** The maximum number of publishes in one transaction, or 0 if batching is off. */
  readonly publishMost: number;
  /** The age of the oldest commit that is not yet flushed to disk, or 0 if all are flushed. */
  readonly unflushedMs: number;
  /** True if the most recent flush to disk failed. */
  readonly flushFailing: boolean;
  /** The number of worker threads. */
  readonly workers: number;
}

export interface ProviderStatistics {
  /**
   * The size of the database, or for a memory provider the size that counts against `max_bytes`.
   */
  readonly bytes: number;
  /** The unused part of `bytes`. A SQLite file does not shrink when data is deleted. */
  readonly freeBytes?: number;
  /** The bytes of the data and of its message objects. Only a memory provider sets it. */
  readonly estimatedMemory?: number;
  /**
   * The number of transactions, reads and flushes that have failed since startup. Writes refused
   * because of `max_bytes` are not counted.
   */
  readonly errors: number;
  /** Only SQLite keeps checksums of messages. */
  readonly failedChecksums?: FailedChecksums;
  /** Undefined for a memory provider. */
  readonly file: FileStatistics | undefined;
  /** The publishes that were submitted and still wait for their result. */
  readonly waitingEntries: number;
  readonly waitingBytes: number;
  /** The transactions committed since the start. `entries` counts their publishes. */
  readonly commits: number;
  readonly entries: number;
}

/** The stored messages that have failed their checksum since the start. */
export interface FailedChecksums {
  readonly count: number;
  /** Also rises when such a message is read again. */
  readonly reads: number;
  /** Says where the last few are stored. */
  readonly newest: readonly string[];
  /** The same places without topics and client ids. */
  readonly newestUnnamed: readonly string[];
}

/** Returns the bytes that the stored data takes, without the writes that wait. */
export function usedBytes({ bytes, freeBytes = 0 }: ProviderStatistics): number {
  return bytes - freeBytes;
}
