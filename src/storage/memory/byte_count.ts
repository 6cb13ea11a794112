import type { Message } from "../record.ts";
import { messageOverhead } from "./message_overhead.ts";

/**
 * Counts the bytes of all channels and sessions in in-memory storage against the limit `max_bytes`.
 * Checking and adding are one synchronous step, so two writes never get the same free bytes.
 */
export class ByteCount {
  #used = 0;
  #overhead = 0;

  /**
   * Creates the counter of the bytes in in-memory storage.
   * @param maxBytes the size limit, or undefined for no limit
   * @param reserveBytes the part of `maxBytes` that ordinary publishes may not use
   * @param makeRoom called to free at least `bytes` when a write does not fit. It returns false if
   *   it cannot.
   */
  constructor(
    readonly maxBytes: number | undefined,
    readonly reserveBytes: number,
    private readonly makeRoom: (bytes: number) => boolean,
  ) {}

  get used(): number {
    return this.#used;
  }

  /**
   * The estimated memory use in bytes. It is the bytes counted against `max_bytes`, plus the
   * overhead of message objects, which that limit does not count.
   */
  get estimatedMemory(): number {
    return this.#used + this.#overhead;
  }

  /** Updates the memory estimate when a store adds or removes a message object. */
  track(added: Message | undefined, removed?: Message): void {
    if (added !== undefined) this.#overhead += messageOverhead(added);
    if (removed !== undefined) this.#overhead -= messageOverhead(removed);
  }

  /**
   * Adds `bytes` to the count of used memory. Returns false, and adds nothing, if the write does
   * not fit within the memory limit.
   *
   * - A write of new data must leave `reserveBytes` of the limit free.
   * - A write that replaces stored data may use the whole limit.
   * - A write that does not increase the stored size always fits.
   *
   * @param freed the size of the data that the write replaces. This method does not subtract
   *   `freed` from the used memory, so the caller must do that afterwards.
   */
  charge(bytes: number, freed = 0): boolean {
    if (bytes > freed && this.maxBytes !== undefined) {
      const ceiling = this.maxBytes + (freed > 0 ? freed : -this.reserveBytes);
      if (bytes > ceiling) return false;
      const missing = this.#used + bytes - ceiling;
      if (missing > 0 && !this.makeRoom(missing)) return false;
    }
    this.#used += bytes;
    return true;
  }

  /**
   * Adds `bytes`, which may be negative, without checking the limit. It is used for removals, dead
   * letters and data restored from snapshots.
   */
  adjust(bytes: number): void {
    this.#used += bytes;
  }
}
