import { memory } from "./memory/account.ts";

interface InputBounds {
  /** The initial size, which is all that an idle connection holds. A read that fills it grows it. */
  readonly smallest: number;
  readonly largest: number;
}

const LARGEST_WHILE_SHORT = 8 * 1024;

/**
 * With less free space than this, a new buffer is allocated, because such a small read is not worth
 * the system call.
 */
const LEAST_SPACE_BYTES = 2 * 1024;

/** The buffer shrinks after this many reads in a row that each used at most a sixteenth of it. */
const SMALL_READS = 64;

/**
 * The socket read buffer of one connection. Decoded payloads point into this buffer until they are
 * stored, so their bytes must not be overwritten. Later reads therefore use the free space after
 * them. When that space runs out, a new buffer is allocated.
 */
export class InputBuffer {
  #bytes: Uint8Array<ArrayBuffer>;
  #at = 0;
  #smallReads = 0;

  constructor(private readonly bounds: InputBounds) {
    this.#bytes = new Uint8Array(bounds.smallest);
  }

  space(): Uint8Array {
    return this.#at === 0 ? this.#bytes : this.#bytes.subarray(this.#at);
  }

  filled(count: number): Uint8Array {
    return this.#bytes.subarray(this.#at, this.#at + count);
  }

  /** Returns true if a read has filled the buffer before it has grown to its largest size. */
  isOutgrownBy(count: number): boolean {
    const size = this.#bytes.length;
    return count === size - this.#at && size < this.bounds.largest;
  }

  /**
   * @param held true if decoded packets still point to the bytes, which must not be overwritten
   * @param isCostly true if each read costs a flush. Half a buffer then counts as full, because short
   *   WebSocket frames never fill one.
   */
  used(count: number, held: boolean, isCostly = false): void {
    const size = this.#bytes.length;
    const filled = count === size - this.#at || isCostly && 2 * count > size;
    this.#smallReads = count * 16 <= size ? this.#smallReads + 1 : 0;
    const largest = memory.short ? LARGEST_WHILE_SHORT : this.bounds.largest;
    if (filled && size < largest) this.#replace(Math.min(size * 4, largest));
    else if (this.#smallReads > SMALL_READS && size > this.bounds.smallest) this.#replace(size / 4);
    else if (held) {
      this.#at += count;
      if (size - this.#at < Math.min(LEAST_SPACE_BYTES, size / 4)) this.#replace(size);
    }
  }

  #replace(size: number): void {
    this.#bytes = new Uint8Array(Math.max(this.bounds.smallest, size));
    this.#at = 0;
    this.#smallReads = 0;
  }
}
