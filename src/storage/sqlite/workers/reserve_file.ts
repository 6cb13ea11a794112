import { removeIfThere } from "../../../platform/files.ts";
import { sizeOf } from "./connection.ts";

/** The most bytes that `getRandomValues` fills in one call. */
const PIECE_BYTES = 64 * 1024;

/** File systems free whole blocks, usually of this size. */
const BLOCK_BYTES = 4096;

/**
 * A file beside the database that only takes up space, so that no other program can. The writer shrinks it
 * when a full disk keeps it from checkpointing or from draining. Nothing reads it, and it may be deleted.
 */
export class ReserveFile {
  readonly #path: string;

  constructor(databasePath: string) {
    this.#path = `${databasePath}.disk-reserve`;
  }

  get bytes(): number {
    return sizeOf(this.#path);
  }

  /**
   * Appends `bytes` to the reserve file.
   * @throws the file system's error. The part that was already written stays.
   */
  grow(bytes: number): void {
    using file = Deno.openSync(this.#path, { create: true, append: true, mode: 0o600 });
    const piece = new Uint8Array(PIECE_BYTES);
    // Zeros would take no space on a file system that compresses.
    for (let left = Math.floor(bytes); left > 0;) {
      left -= file.writeSync(crypto.getRandomValues(piece).subarray(0, left));
    }
  }

  /**
   * Gives `wanted` bytes back to the file system, by default a sixteenth, and returns false if it is empty.
   * The steps are small because another program may take whatever is not used at once.
   */
  release(wanted?: number): boolean {
    const { bytes } = this;
    if (bytes === 0) return false;
    const kept = bytes - (wanted ?? Math.max(PIECE_BYTES, bytes / 16));
    Deno.truncateSync(this.#path, Math.max(0, Math.floor(kept / BLOCK_BYTES) * BLOCK_BYTES));
    return true;
  }

  remove(): void {
    removeIfThere(this.#path);
  }
}
