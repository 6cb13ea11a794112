import type { OutputBuffer } from "../platform/output_buffer.ts";

/** Gives each outgoing packet the header that its link needs. */
export interface PacketFraming {
  /** Writes the header for a packet of `size` bytes, and reserves `reserved` bytes behind it. */
  begin(out: OutputBuffer, size: number, reserved: number): void;
  /** How many bytes of the link's latest write were such headers. */
  readonly lastHeaderBytes: number;
}

/** A byte stream in both directions. At most one read and one write may be pending at a time. */
export interface ByteLink {
  /**
   * Reads at least one byte. Returns null at the end of the stream or after `close`, and never
   * rejects. The link buffers at most one read from the underlying stream. A caller can therefore
   * apply backpressure by not reading.
   */
  read(buffer: Uint8Array): Promise<number | null>;
  /**
   * Writes all of `bytes`, which must not change until the promise settles. Resolves when the
   * kernel has accepted them, so it stays pending if the peer does not read. Rejects if the
   * connection is lost.
   */
  write(bytes: Uint8Array): Promise<void>;
  /** Like `write`, but resolves to a count as soon as the kernel has accepted some of the bytes. */
  writeSome?(bytes: Uint8Array): Promise<number>;
  /** If the link has this, every packet that is written must have been begun with it. */
  readonly framing?: PacketFraming;
  /** The bytes that have arrived but cannot be read yet, because their TLS record is incomplete. */
  readonly arriving?: number;
  /** True after `close`. Only the link of a socket has it. */
  readonly closed?: boolean;
  /** Tells the peer of the end and briefly awaits its answer, if the link has such a handshake. */
  farewell?(): Promise<void>;
  /** Pending reads return null and pending writes reject. It is safe to call more than once. */
  close(): void;
}
