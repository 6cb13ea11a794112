/**
 * Frees the buffers of encrypted output early. Deno's TLS allocates two buffers for each block of
 * output, and the garbage collector would let more than 60 MB of them pile up during a download.
 */
import type { TLSSocket } from "node:tls";

/** A smaller buffer is left to the garbage collector. Node's pooled buffers are all smaller. */
export const LARGE_BYTES = 16 * 1024;

/** Frees a large buffer that nothing will use again. */
export function freeIfLarge({ buffer, length }: Uint8Array): void {
  if (length >= LARGE_BYTES && length === buffer.byteLength) (buffer as ArrayBuffer).transfer(0);
}

/** The part of Deno's internal TLS object that returns the next block of encrypted output. */
interface TlsHandle {
  drainEncOut?(): Uint8Array | undefined;
}

/**
 * Frees each large block that the TLS library returns. Deno copies the block at once and writes the
 * copy, so the block is unused by the next microtask. A runtime without this method is left alone.
 */
export function freeEncryptedBlocks(socket: TLSSocket): void {
  const handle = (socket as unknown as { _handle?: TlsHandle })._handle;
  const drain = handle?.drainEncOut;
  if (drain === undefined) return;
  handle!.drainEncOut = () => {
    const block = drain.call(handle);
    if (block instanceof Uint8Array && block.length >= LARGE_BYTES) {
      queueMicrotask(() => freeIfLarge(block));
    }
    return block;
  };
}
