/**
 * Tells bad blocks of a database from a disk that is gone. This process must have no connection to
 * the database.
 */
import { removeIfThere } from "../../../platform/files.ts";
import { errorText } from "../../../platform/log/log.ts";
import {
  BLOCK_BYTES,
  BlockFile,
  failingBlocks,
  FileSystemFailure,
  isOfBadSector,
  openIfFilled,
  type UnreadableBlock,
} from "./blocks.ts";
import { pauseThread } from "./second_read.ts";

/** ENXIO, ENODEV and EROFS. A full disk or a missing right does not show that a disk is gone. */
const NO_DEVICE = /\(os error (6|19|30)\)/;

export class DiskGone extends FileSystemFailure {
  constructor(path: string, why: string) {
    super(
      `the disk of ${path} is gone or read-only: ${why}; the files are left as they are, ` +
        "so check the disk and its mount, and try again",
    );
  }
}

/** Returns a failure if nothing of a database can be read, or nothing can be written beside it. */
export function diskFailure(path: string): DiskGone | undefined {
  let step = "read";
  try {
    demandSomeBlock(path);
    step = "written";
    writeProbe(`${path}.disk-probe`);
  } catch (error) {
    if (error instanceof DiskGone) return error;
    const isGone = isOfBadSector(error) || NO_DEVICE.test(String(error));
    if (isGone) return new DiskGone(path, `nothing can be ${step}: ${errorText(error)}`);
  }
}

/** A cache can answer reads, so only a flushed write shows that the disk is there. */
function writeProbe(path: string): void {
  removeIfThere(path);
  try {
    using file = Deno.openSync(path, { createNew: true, write: true, mode: 0o600 });
    file.writeSync(new Uint8Array(1));
    file.syncSync();
  } finally {
    removeIfThere(path);
  }
}

/** @throws DiskGone */
export function demandDisk(path: string): void {
  const failure = diskFailure(path);
  if (failure !== undefined) throw failure;
}

/**
 * Each failed read can take seconds, so this tries blocks at doubling distances, and the last one.
 * @throws DiskGone if none of them can be read, neither in the database nor in its log
 */
export function demandSomeBlock(path: string): void {
  let hasFailed = false;
  for (const name of [path, `${path}-wal`]) {
    using file = openIfFilled(name);
    if (file === undefined) continue;
    for (let at = 0; at < 2 * file.size; at = 2 * at || BLOCK_BYTES) {
      if (file.failureAt(Math.min(at, file.size - 1)) === undefined) return;
    }
    hasFailed = true;
  }
  if (hasFailed) throw new DiskGone(path, "no block can be read");
}

/** The blocks of one file that fail again after a pause, while others of its database can be read. */
export class BadBlocks {
  readonly #starts = new Set<number>();
  readonly first: UnreadableBlock | undefined;

  /**
   * Reads the whole file, and blocks the thread.
   * @throws FileSystemFailure
   */
  constructor(database: string, suffix = "") {
    const path = database + suffix;
    for (const { at } of failingBlocks(path)) {
      if (this.#starts.size === 0) {
        pauseThread();
        demandSomeBlock(database);
      }
      this.#starts.add(at - at % BLOCK_BYTES);
    }
    if (this.#starts.size === 0) return;
    pauseThread();
    // The disk must answer before and after the second reads, or they may have met an outage.
    demandSomeBlock(database);
    using file = new BlockFile(path);
    for (const at of this.#starts) {
      const failure = file.failureAt(at);
      if (failure === undefined) this.#starts.delete(at);
      this.first ??= failure;
    }
    demandSomeBlock(database);
  }

  has(byte: number): boolean {
    return this.#starts.has(byte - byte % BLOCK_BYTES);
  }

  /** Empty if the file can be read whole. */
  get sentences(): string[] {
    const { size } = this.#starts;
    if (this.first === undefined) return [];
    return [this.first.message + (size > 1 ? `, on which ${size} blocks of that file fail` : "")];
  }
}
