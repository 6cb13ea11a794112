import { memory } from "../../platform/memory/account.ts";

/**
 * The initial size of a connection's read buffer. It is small so that idle connections use little
 * memory. The buffer grows when a read fills it.
 */
const SMALLEST_BYTES = 512;
/**
 * The maximum size of one socket read. It is small because all other connections wait while the
 * broker processes the frames of one read. For example, 64 KiB of AMQP declare requests can take a
 * second.
 */
const LARGEST_BYTES = 16 * 1024;
/** While the broker is near its memory limit, a read buffer stops growing once it has this size. */
const LARGEST_WHILE_SHORT = 8 * 1024;

/**
 * The read buffer shrinks after this many small reads in a row. A read is small if it fills at most
 * 1/16 of the buffer.
 */
const SMALL_READS = 64;

/**
 * The read buffer of one connection. Each read is fully handled before the next one overwrites it.
 */
export class ReadBuffer {
  bytes = new Uint8Array(SMALLEST_BYTES);
  #smallReads = 0;

  /** Grows or shrinks the buffer if needed, after a read of `count` bytes has been handled. */
  used(count: number): void {
    const size = this.bytes.length;
    this.#smallReads = count * 16 <= size ? this.#smallReads + 1 : 0;
    if (count === size && size < (memory.short ? LARGEST_WHILE_SHORT : LARGEST_BYTES)) {
      this.bytes = new Uint8Array(Math.min(size * 4, LARGEST_BYTES));
    } else if (this.#smallReads > SMALL_READS && size > SMALLEST_BYTES) {
      this.bytes = new Uint8Array(Math.max(size / 4, SMALLEST_BYTES));
      this.#smallReads = 0;
    }
  }
}
