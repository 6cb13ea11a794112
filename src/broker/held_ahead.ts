import { memory } from "../platform/memory/account.ts";

/** The limit for all holders together, in bytes. */
const HELD_BYTES = 16 * 1024 * 1024;

/** A holder may always take this number of bytes, however many holders there are. */
const LEAST_BYTES = 16 * 1024;

/** One holder may take this part of the room that is left. */
const SHARE_OF_ROOM = 1 / 8;

/**
 * Bounds the records that were read ahead and cannot be dropped to make room. Such records wait in
 * consumer groups, and in scans of retained and latest values. The more they take together, the
 * less each holder may add.
 */
class HeldAhead {
  bytes = 0;
  readonly #abandoned = new FinalizationRegistry<{ bytes: number }>(({ bytes }) => {
    this.bytes -= bytes;
  });

  /** Returns how many bytes one holder may have now, up to `most`. */
  allowance(most: number): number {
    const room = memory.short ? 0 : (HELD_BYTES - this.bytes) * SHARE_OF_ROOM;
    return Math.min(most, Math.max(LEAST_BYTES, room));
  }

  /**
   * Returns a function with which `holder` states how many bytes it has. The bytes stop counting
   * when the garbage collector frees the holder, so a holder needs no `close`.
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
