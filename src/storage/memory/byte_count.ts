import type { Message } from "../record.ts";
import { messageOverhead } from "./message_overhead.ts";

/**
 * What a memory provider holds against its `max_bytes`: one counter for all of its stores. Checking
 * and charging is one turn, so two stores are never both given the last bytes.
 */
export class ByteCount {
  #used = 0;
  #overhead = 0;

  /**
   * @param maxBytes undefined: no bound
   * @param reserveBytes the last part of `maxBytes`, for relief only
   * @param makeRoom asked to free at least so many bytes when a write does not fit; false: it cannot
   */
  constructor(
    readonly maxBytes: number | undefined,
    readonly reserveBytes: number,
    private readonly makeRoom: (bytes: number) => boolean,
  ) {}

  get used(): number {
    return this.#used;
  }

  /** The charged bytes plus the overhead of message objects, which `max_bytes` does not count. */
  get estimatedMemory(): number {
    return this.#used + this.#overhead;
  }

  /** Updates the memory estimate when a store keeps `added` as an object, or lets `removed` go. */
  track(added: Message | undefined, removed?: Message): void {
    if (added !== undefined) this.#overhead += messageOverhead(added);
    if (removed !== undefined) this.#overhead -= messageOverhead(removed);
  }

  /**
   * Charges `bytes` if they fit under the ceiling of publishes. What takes the place of `freed` bytes,
   * which the caller gives back next, may use the reserve. Growth of 0 or less always fits.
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

  /** Charges without asking: relief, and what a snapshot brings back. Negative gives back. */
  adjust(bytes: number): void {
    this.#used += bytes;
  }
}
