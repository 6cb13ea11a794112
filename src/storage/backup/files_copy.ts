/**
 * Copies the files of a database while a connection has a read transaction on it. SQLite's own backup
 * cannot be interrupted while its target hangs, and would keep that transaction open for ever.
 *
 * The transaction keeps checkpoints from writing any page into the database that is not also in the
 * write-ahead log. A copy of the log therefore repairs whatever changes in the database meanwhile.
 */
import { dirname } from "node:path/posix";
import { unlessMissing } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { FRAME, frameBytesOf, LOG, saltsOf } from "../damage/files/log_file.ts";
import { type ReadStep, STEP_BYTES } from "./lasting_reader.ts";
import { BLOCK_BYTES, readFailure } from "../damage/files/blocks.ts";
import { repeatingAfterPause } from "../damage/files/second_read.ts";
import { neededParts, type UsedPages } from "./free_pages.ts";
import { demandRoom, FAT_LIMIT } from "./room.ts";

/**
 * Writes `target` and its `-wal` file, which SQLite applies when it opens `target`.
 * @param read reads `source` without closing a descriptor of it
 * @param copied is called with the bytes of the database so far, and throws to cancel the copy
 * @param keepFree the copy fails rather than leave fewer bytes free
 * @param used if it is given, the other pages become holes
 */
export async function copyFiles(
  read: ReadStep,
  source: string,
  target: string,
  copied: (bytes: number) => void,
  keepFree = 0,
  used?: UsedPages,
): Promise<void> {
  const write: typeof append = async (file, bytes, parts = [[0, bytes.length]]) => {
    const needed = parts.reduce((sum, [from, to]) => sum + to - from, 0);
    await demandRoom(dirname(target), needed, keepFree);
    await append(file, bytes, parts);
  };
  while (!await copyLog(`${source}-wal`, `${target}-wal`, write, () => copied(0))) copied(0);
  using copy = await Deno.open(target, { write: true });
  for (let at = 0;;) {
    const step = await readTwice(source, at, read);
    // The file may end with a hole.
    if (step.length === 0) return used && await copy.truncate(at);
    await write(copy, step, neededParts(step, at, used));
    at += step.length;
    copied(at);
  }
}

/**
 * Returns false if SQLite has begun the log again meanwhile. It can do that once, if the whole log was
 * already in the database when the transaction began.
 */
async function copyLog(
  source: string,
  target: string,
  write: typeof append,
  stepped: () => void,
): Promise<boolean> {
  using log = await Deno.open(source).catch(unlessMissing);
  if (log === undefined) return true;
  await Deno.remove(target).catch(unlessMissing);
  const readHeader = () => readAt(log, source, 0, new Uint8Array(LOG.headerBytes));
  // Later frames are not needed, and a busy broker might add them faster than they are copied.
  const { size } = await log.stat();
  const header = await readHeader();
  if (header.length < LOG.headerBytes) return true;
  using copy = await Deno.open(target, { createNew: true, write: true, mode: 0o600 });
  await write(copy, header);
  const frameBytes = frameBytesOf(header);
  const buffer = new Uint8Array(STEP_BYTES - STEP_BYTES % frameBytes);
  for (let at = LOG.headerBytes; at < size; at += buffer.length) {
    const step = await readAt(log, source, at, buffer);
    // The rest of the file is left from an earlier round of the log.
    if (step.length < frameBytes || saltsOf(step, FRAME) !== saltsOf(header, LOG)) break;
    await write(copy, step);
    stepped();
  }
  const now = await readHeader();
  return now.length === header.length && saltsOf(now, LOG) === saltsOf(header, LOG);
}

/** Returns the part of `buffer` that was filled. */
async function readAt(
  file: Deno.FsFile,
  path: string,
  at: number,
  buffer: Uint8Array,
): Promise<Uint8Array> {
  let length = 0;
  let hasFailed = false;
  while (length < buffer.length) {
    const count = await readTwice(path, at + length, async (from) => {
      await file.seek(from, Deno.SeekMode.Start);
      // A long read that fails does not tell which of its blocks is bad.
      const end = hasFailed ? length + BLOCK_BYTES - from % BLOCK_BYTES : undefined;
      return await file.read(buffer.subarray(length, end)).catch((error) => {
        hasFailed = true;
        throw error;
      });
    });
    if (count === null) break;
    length += count;
  }
  return buffer.subarray(0, length);
}

/** @throws UnreadableBlock or FileSystemFailure if the read fails again after a pause */
function readTwice<T>(path: string, at: number, read: (at: number) => T | Promise<T>): Promise<T> {
  return repeatingAfterPause(async () => {
    try {
      return await read(at);
    } catch (error) {
      throw readFailure(path, at, error);
    }
  });
}

/** What lies outside `parts` is skipped, and reads as zeros. */
async function append(
  file: Deno.FsFile,
  bytes: Uint8Array,
  parts: readonly (readonly [from: number, to: number])[] = [[0, bytes.length]],
): Promise<void> {
  try {
    let at = 0;
    for (const [from, to] of [...parts, [bytes.length, bytes.length]]) {
      if (from > at) await file.seek(from - at, Deno.SeekMode.Current);
      for (at = from; at < to;) at += await file.write(bytes.subarray(at, to));
    }
    await file.syncData();
  } catch (cause) {
    // SQLite writes to the copy next, and has these words for the same fault.
    if (Object(cause).code === "ENOSPC") throw new Error("database or disk is full", { cause });
    if (Object(cause).code === "EFBIG") {
      throw new Error(`${errorText(cause)}; ${FAT_LIMIT}`, { cause });
    }
    throw cause;
  }
}
