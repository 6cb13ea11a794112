/**
 * A bidirectional byte stream over TCP, a Unix socket, TLS or WebSocket. At most one read and one
 * write may be pending at a time.
 */
export interface ByteLink {
  /**
   * Reads at least one byte into `buffer` and returns the count. Returns null at the end of the
   * stream or after `close`. The promise never rejects.
   *
   * The link buffers at most one read from the underlying stream. A caller can therefore apply
   * backpressure by not reading.
   */
  read(buffer: Uint8Array): Promise<number | null>;
  /**
   * Writes all of `bytes`, which must not change until the promise settles. Resolves when the
   * kernel has accepted them, so it stays pending if the peer does not read. Rejects if the
   * connection is lost.
   */
  write(bytes: Uint8Array): Promise<void>;
  /**
   * The number of bytes that have arrived but cannot be read yet, because they are an incomplete
   * TLS record.
   */
  readonly arriving?: number;
  /**
   * Closes the link. Pending reads return null and pending writes reject. It is safe to call more
   * than once.
   */
  close(): void;
}
