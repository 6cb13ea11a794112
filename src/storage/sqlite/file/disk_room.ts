const KIB = 1024;
const MOST_KIB = 2 ** 31 - 1;

/** Even a small publish takes a page of several tables, and a test write takes 64 KiB. */
const LEAST_ROOM_BYTES = 128 * KIB;

/** Rows and indexes can double the room of small messages, but add little to this much or more. */
const DOUBLED_BYTES = 1024 * KIB;

const ROOM = 0;
const REFUSED = 1;

/**
 * The room that the disk leaves for publishes, including the database's free pages. The writer thread
 * keeps it in shared memory, so that the event loop knows it before the next write.
 */
export class DiskRoom {
  readonly #cells: Int32Array;

  constructor(readonly buffer = new SharedArrayBuffer(8)) {
    this.#cells = new Int32Array(buffer);
    this.set(Infinity, false);
  }

  set(bytes: number, hasRefused: boolean): void {
    Atomics.store(this.#cells, ROOM, Math.min(MOST_KIB, bytes / KIB));
    Atomics.store(this.#cells, REFUSED, hasRefused ? 1 : 0);
  }

  /** Returns how many bytes must be deleted for the waiting publishes, or for a refused write. */
  lacking(waitingBytes: number): number {
    if (waitingBytes === 0 && Atomics.load(this.#cells, REFUSED) === 0) return 0;
    const room = KIB * Atomics.load(this.#cells, ROOM);
    const needed = waitingBytes + Math.min(waitingBytes, DOUBLED_BYTES + waitingBytes / 64);
    return Math.max(0, LEAST_ROOM_BYTES + needed - room);
  }
}
