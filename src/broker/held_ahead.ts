import { memory } from "../platform/memory/account.ts";

/**
 * The maximum total size in bytes of the records that consumer groups and scans of stored values
 * have read ahead.
 */
const HELD_BYTES = 16 * 1024 * 1024;

/**
 * The minimum number of bytes that each consumer group or scan of stored values may read ahead. It
 * applies even when the total limit for read-ahead memory is reached.
 */
const LEAST_BYTES = 16 * 1024;

/** The fraction of the remaining read-ahead memory that one consumer group or scan may use. */
const SHARE_OF_ROOM = 1 / 8;

/**
 * Limits the total memory of records that were read ahead from storage and cannot be evicted.
 * Consumer groups keep such records, and so do scans of retained messages and `latest` channels. As
 * the total grows, each group or scan may read less.
 */
class HeldAhead {
  bytes = 0;
  readonly #abandoned = new FinalizationRegistry<{ bytes: number }>(({ bytes }) => {
    this.bytes -= bytes;
  });

  /**
   * Returns how many bytes one consumer group or scan may read ahead now. The result is at most
   * `most`.
   */
  allowance(most: number): number {
    const room = memory.short ? 0 : (HELD_BYTES - this.bytes) * SHARE_OF_ROOM;
    return Math.min(most, Math.max(LEAST_BYTES, room));
  }

  /**
   * Returns a function that `holder` calls to report how many bytes of records it has in memory.
   * The bytes leave the total when `holder` is garbage collected, so no `close` call is needed.
   */
  meter(holder: object): (bytes: number) => void {
    const held = { bytes: 0 };
    this.#abandoned.register(holder, held);
    return (bytes) => {
      this.bytes += bytes - held.bytes;
      held.bytes = bytes;
    };
  }
}

export const heldAhead = new HeldAhead();

memory.add({ name: "read_ahead", measure: (report) => report(heldAhead.bytes, "broker", "") });
