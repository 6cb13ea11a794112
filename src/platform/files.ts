/**
 * Reads files that the operator names, and replaces files atomically so that they survive a power
 * cut.
 */
import { dirname, resolve } from "node:path/posix";
import { unlessLocked } from "./locked_files.ts";
import { fromStartFolder } from "./start_folder.ts";

/** This is enough for a password file with half a million users. */
export const LARGEST_NAMED_FILE_BYTES = 64 * 1024 * 1024;

/**
 * Matches a path such as `/dev/fd/63`, which a shell passes for `<(command)`. Unlike other FIFOs,
 * this pipe is safe to open, because it already has a writer.
 */
const SHELL_PIPE = /^\/dev\/fd\/\d+$/;

/**
 * Only regular files are opened, because a FIFO could block for ever and a device has no end.
 *
 * @param pipes if true, `/dev/stdin` and a shell's `<(command)` are accepted too. A pipe can be
 * read only once, so do not set this for a file that a configuration reload reads again
 *
 * @throws the operating system's error, or InvalidData with the reason
 */
export function readNamedFile(path: string, pipes = false): Uint8Array<ArrayBuffer> {
  if (pipes && path === "/dev/stdin") return readToEnd(Deno.stdin);
  const reached = fromStartFolder(path);
  const info = Deno.statSync(reached);
  if (!info.isFile && !(pipes && info.isFifo && SHELL_PIPE.test(path))) {
    throw new Deno.errors.InvalidData(`it is ${kindOf(info)}, not a file`);
  }
  if (info.size > LARGEST_NAMED_FILE_BYTES) throw new Deno.errors.InvalidData(TOO_LARGE);
  using file = Deno.openSync(unlessLocked(reached));
  return readToEnd(file);
}

const TOO_LARGE = `it is larger than ${LARGEST_NAMED_FILE_BYTES / 1024 ** 2}MiB`;

function kindOf(info: Deno.FileInfo): string {
  if (info.isDirectory) return "a directory";
  if (info.isFifo) return "a FIFO";
  return info.isSocket ? "a socket" : "a device";
}

/** An earlier `stat` is not enough: a file may grow, and a pipe has no size. */
function readToEnd(source: { readSync(into: Uint8Array): number | null }): Uint8Array<ArrayBuffer> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for (;;) {
    const chunk = new Uint8Array(64 * 1024);
    const count = source.readSync(chunk);
    if (count === null) break;
    length += count;
    if (length > LARGEST_NAMED_FILE_BYTES) throw new Deno.errors.InvalidData(TOO_LARGE);
    chunks.push(chunk.subarray(0, count));
  }
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/** Makes the renames and removals in a directory durable. */
export function syncDirectory(path: string): void {
  using directory = Deno.openSync(path, { read: true });
  directory.syncSync();
}

/**
 * Replaces a file atomically. If writing or renaming fails, `path` is unchanged. `mode` is subject
 * to the umask. `prepare` gets the path of the temporary file before the rename.
 *
 * @throws the operating system's error
 */
export function replaceFile(
  path: string,
  bytes: Uint8Array,
  mode = 0o644,
  prepare: (beside: string) => void = () => {},
): void {
  const beside = `${path}.${Deno.pid}.tmp`;
  // In a container every run has the same process id, so a killed run may have left this file
  // behind.
  removeIfThere(beside);
  const file = Deno.openSync(beside, { write: true, createNew: true, mode });
  try {
    try {
      for (let written = 0; written < bytes.length;) {
        written += file.writeSync(bytes.subarray(written));
      }
      prepare(beside);
      file.syncSync();
    } finally {
      file.close();
    }
    Deno.renameSync(beside, path);
  } catch (error) {
    Deno.removeSync(beside);
    throw error;
  }
  syncDirectory(dirname(path));
}

/**
 * Overwrites an existing file in place, for a file that `replaceFile` cannot replace. The file
 * grows first, so that a full disk leaves the old content unchanged.
 *
 * @throws the operating system's error
 */
export function overwriteFile(path: string, bytes: Uint8Array): void {
  using file = Deno.openSync(path, { write: true });
  const { size } = file.statSync();
  const write = (from: number, to: number) => {
    file.seekSync(from, Deno.SeekMode.Start);
    while (from < to) from += file.writeSync(bytes.subarray(from, to));
  };
  try {
    write(size, bytes.length);
  } catch (error) {
    file.truncateSync(size);
    throw error;
  }
  write(0, Math.min(size, bytes.length));
  file.truncateSync(bytes.length);
  file.syncSync();
}

/** Returns undefined if `use` does not find its file. */
export function ifThere<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch (error) {
    return unlessMissing(error);
  }
}

/** Throws `error` again, unless it says that a file does not exist. */
export function unlessMissing(error: unknown): undefined {
  if (!(error instanceof Deno.errors.NotFound)) throw error;
}

export function removeIfThere(path: string): void {
  ifThere(() => Deno.removeSync(path));
}

/** The same limit as in Linux. */
const MOST_LINKS = 40;

/**
 * Follows symbolic links and returns the final path, which need not exist yet. The broker uses this
 * to put its lock file beside the real database file. SQLite does the same with its write-ahead
 * log.
 */
export function behindLinks(path: string): string {
  for (let links = 0; links < MOST_LINKS; links++) {
    try {
      path = resolve(Deno.realPathSync(dirname(path)), Deno.readLinkSync(path));
    } catch {
      // The path is not a link or is not accessible. Opening it will report any error.
      break;
    }
  }
  return path;
}

/** Returns false, without opening the file, if it exists already. */
export function createPrivate(path: string): boolean {
  try {
    Deno.openSync(path, { createNew: true, write: true, mode: 0o600 }).close();
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.AlreadyExists) return false;
    throw error;
  }
}

export function inodeAt(path: string): number | null | undefined {
  return ifThere(() => Deno.statSync(path).ino);
}
