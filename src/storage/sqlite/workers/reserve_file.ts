import { removeIfThere } from "../../../platform/files.ts";
import { sizeOf } from "./connection.ts";

/** The most that `getRandomValues` fills at once. */
const PIECE_BYTES = 64 * 1024;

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

  /** @throws what the file system refuses; the part that was written stays */
  grow(bytes: number): void {
    using file = Deno.openSync(this.#path, { create: true, append: true, mode: 0o600 });
    const piece = new Uint8Array(PIECE_BYTES);
    // Zeros would take no space on a file system that compresses.
    for (let left = Math.floor(bytes); left > 0;) {
      left -= file.writeSync(crypto.getRandomValues(piece).subarray(0, left));
    }
  }

  /** Gives an eighth back to the file system, or `least` bytes if that is more. False if it is empty. */
  release(least = PIECE_BYTES): boolean {
    const { bytes } = this;
    if (bytes === 0) return false;
    const pieces = Math.floor((bytes - Math.max(least, bytes / 8)) / PIECE_BYTES);
    Deno.truncateSync(this.#path, Math.max(0, pieces) * PIECE_BYTES);
    return true;
  }

  remove(): void {
    removeIfThere(this.#path);
  }
}
