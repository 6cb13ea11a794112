/**
 * Reads files outside SQLite, which does not tell why a read has failed. Closing a database's file
 * drops this process's locks on it, so only its log may be read here while a connection is open.
 */
import { ifThere } from "../../../platform/files.ts";
import { errorText } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";
import { SQLITE_IOERR_READ } from "../../sqlite/errors/result_codes.ts";

/** The kernel fails a whole page of its cache for one bad sector. */
export const BLOCK_BYTES = 4096;
const SCANNED_BYTES = 256 * BLOCK_BYTES;

/** EIO, EBADMSG and EUCLEAN. The runtime gives only the first a code. */
const BAD_SECTOR = Deno.build.os === "linux" ? /\(os error (5|74|117)\)/ : /\(os error (5|94)\)/;

/** It is damage if it lasts. It has SQLite's code, so that it takes the same path. */
export class UnreadableBlock extends StorageFailure {
  readonly errcode = SQLITE_IOERR_READ;

  constructor(readonly path: string, readonly at: number, why: string) {
    super("failed", `${path} cannot be read at byte ${at}: ${why}; check the disk`);
  }
}

/** A failure that says nothing about the database, and so never leads to a salvage or a reset. */
export class FileSystemFailure extends StorageFailure {
  constructor(message: string) {
    super("failed", message);
  }

  static ofRead(path: string, error: unknown): FileSystemFailure {
    return new FileSystemFailure(
      `${path} cannot be read: ${errorText(error)}; the database is left as it is, so check ` +
        "the mount, the file's rights and the limits of the process, and try again",
    );
  }
}

export function isOfBadSector(error: unknown): boolean {
  return BAD_SECTOR.test(String(error));
}

/** Gives the error of a read the name of its file. */
export function readFailure(path: string, at: number, error: unknown): Error {
  if (error instanceof Deno.errors.IsADirectory) return error;
  return isOfBadSector(error)
    ? new UnreadableBlock(path, at, errorText(error))
    : FileSystemFailure.ofRead(path, error);
}

export class BlockFile {
  readonly #file: Deno.FsFile;

  constructor(readonly path: string) {
    this.#file = Deno.openSync(path);
  }

  get size(): number {
    return this.#file.statSync().size;
  }

  /**
   * Fills `bytes` and returns them. What lies beyond the file's end stays as it was.
   * @throws UnreadableBlock or FileSystemFailure
   */
  read<Bytes extends Uint8Array>(at: number, bytes: Bytes): Bytes {
    let done = 0;
    try {
      this.#file.seekSync(at, Deno.SeekMode.Start);
      // The kernel ends a read before a bad block without an error, and fails only the next one.
      while (done < bytes.length) {
        const count = this.#file.readSync(bytes.subarray(done));
        if (count === null) break;
        done += count;
      }
      return bytes;
    } catch (error) {
      throw readFailure(this.path, at + done, error);
    }
  }

  /** @throws FileSystemFailure */
  failureAt(at: number, bytes = new Uint8Array(BLOCK_BYTES)): UnreadableBlock | undefined {
    try {
      this.read(at, bytes);
    } catch (error) {
      if (error instanceof UnreadableBlock) return error;
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.#file.close();
  }
}

/** Returns undefined for a file that is missing, empty or no regular file. */
export function openIfFilled(path: string): BlockFile | undefined {
  const found = ifThere(() => Deno.statSync(path));
  return found?.isFile && found.size > 0 ? ifThere(() => new BlockFile(path)) : undefined;
}

/** Reads a file in order, up to the byte `end`, and yields each block that fails. It never pauses. */
export function* failingBlocks(path: string, end = Infinity): Generator<UnreadableBlock> {
  using file = openIfFilled(path);
  if (file === undefined) return;
  const size = Math.min(file.size, end);
  const step = new Uint8Array(Math.min(size, SCANNED_BYTES));
  for (let from = 0; from < size; from += step.length) {
    if (file.failureAt(from, step) === undefined) continue;
    for (let at = from; at < Math.min(size, from + step.length); at += BLOCK_BYTES) {
      const failure = file.failureAt(at);
      if (failure !== undefined) yield failure;
    }
  }
}

/** @throws UnreadableBlock or FileSystemFailure */
export function demandReadable(path: string, end = Infinity): void {
  for (const failure of failingBlocks(path, end)) throw failure;
}

/** Returns a text that names the first of these files that cannot be read whole, and says why. */
export function whyUnreadable(...paths: string[]): string | undefined {
  try {
    for (const path of paths) demandReadable(path);
  } catch (error) {
    return errorText(error);
  }
}
