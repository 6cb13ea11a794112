import { removeIfThere } from "../../../../platform/files.ts";
import { sizeOf } from "../connection/connection.ts";

/** This is the most that `getRandomValues` accepts in one call. */
const PIECE_BYTES = 64 * 1024;

/** Shrinking a file frees disk space only in whole blocks. */
const BLOCK_BYTES = 4096;

/**
 * A placeholder file beside the database that sets disk space aside, so that no other program can
 * take that space. On a full disk, the writer thread shrinks the file to run a checkpoint or to
 * delete messages. Nothing reads the file, and it is safe to delete.
 */
export class ReserveFile {
  readonly #path: string;

  constructor(databasePath: string) {
    this.#path = `${databasePath}.disk-reserve`;
  }

  get bytes(): number {
    return sizeOf(this.#path);
  }

  /** @throws the file system's error. The bytes that were already written stay in the file. */
  grow(bytes: number): void {
    using file = Deno.openSync(this.#path, { create: true, append: true, mode: 0o600 });
    const piece = new Uint8Array(PIECE_BYTES);
    // Zeros would take no space on a file system that compresses.
    for (let left = Math.floor(bytes); left > 0;) {
      left -= file.writeSync(crypto.getRandomValues(piece).subarray(0, left));
    }
  }

  /**
   * Returns false if the file was already empty. By default it frees only a sixteenth of the file,
   * because another program could take freed space that is not used at once.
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
