import type { BorrowedMessage } from "../../record.ts";

/**
 * Counts the bytes of all channels and sessions in in-memory storage against the limit `max_bytes`.
 * Checking and adding are one synchronous step, so two writes never get the same free bytes.
 */
export class ByteCount {
  #used = 0;
  #overhead = 0;

  /** An undefined `maxBytes` means no limit. Ordinary publishes may not use `reserveBytes` of it. */
  constructor(
    readonly maxBytes: number | undefined,
    readonly reserveBytes: number,
  ) {}

  get used(): number {
    return this.#used;
  }

  /** In bytes, with the overhead of message objects, which `max_bytes` does not count. */
  get estimatedMemory(): number {
    return this.#used + this.#overhead;
  }

  track(added: BorrowedMessage | undefined, removed?: BorrowedMessage): void {
    if (added !== undefined) this.#overhead += messageOverhead(added);
    if (removed !== undefined) this.#overhead -= messageOverhead(removed);
  }

  /**
   * Returns false, and adds nothing, if the write does not fit. New data must leave `reserveBytes`
   * free, a write that replaces data may use the whole limit, and one that does not increase the
   * size always fits. The caller must afterwards subtract `freed`, the size of the replaced data.
   * @param ofReserve how much of the reserve new data may use all the same
   */
  charge(bytes: number, freed = 0, ofReserve = 0): boolean {
    if (bytes > freed && this.maxBytes !== undefined) {
      const ceiling = this.maxBytes + (freed > 0 ? freed : ofReserve - this.reserveBytes);
      if (this.#used + bytes > ceiling) return false;
    }
    this.#used += bytes;
    return true;
  }

  /** Adds `bytes`, which may be negative, without checking the limit. */
  adjust(bytes: number): void {
    this.#used += bytes;
  }
}

/** The measured heap overhead in bytes of one message's objects and payload buffer. */
export const MESSAGE_BYTES = 700;
const HEADER_BYTES = 120;

/**
 * The memory of a message object beyond its data. Records of `append` channels have no such
 * overhead, because they are stored encoded.
 */
function messageOverhead(message: BorrowedMessage): number {
  return MESSAGE_BYTES + HEADER_BYTES * message.headers.length;
}
