/** Reads a write-ahead log outside SQLite, which holds no lock on that file. */
import { StorageFailure } from "../../contract.ts";
import { BlockFile, UnreadableBlock } from "./blocks.ts";

/** The header of a write-ahead log has the page size, and salts that each of its frames repeats. */
export const LOG = { headerBytes: 32, pageSizeAt: 8, saltsAt: 16, checksumAt: 24 };
export const FRAME = { headerBytes: 24, commitAt: 4, saltsAt: 8, checksumAt: 16 };

const PAGE_BYTES = { least: 512, most: 65_536 };
const LOG_MAGIC = 0x377f0682;

/** A database's header says in two bytes whether it uses a log: 1 for no, and 2 for yes. */
const DATABASE = { magic: "SQLite format 3\0", usesLogAt: 18, cookieAt: 40, applicationIdAt: 68 };

/** It spells "sWAL". */
const NEEDS_LOG = 0x7357414c;

/**
 * Returns the `application_id` of a database file whose newest commits are in its log. SQLite gives a
 * backup a schema cookie of its own, so the mark does not hold in one that has copied it.
 */
export function logMarkOf(schemaCookie: number): number {
  return NEEDS_LOG ^ schemaCookie;
}

export function saltsOf(bytes: Uint8Array, { saltsAt }: { saltsAt: number }): bigint {
  return new DataView(bytes.buffer).getBigUint64(saltsAt);
}

export function frameBytesOf(header: Uint8Array): number {
  return FRAME.headerBytes + new DataView(header.buffer).getUint32(LOG.pageSizeAt);
}

/**
 * Call it before SQLite reads a database, because even a read-only connection deletes the log of an
 * empty one. A new database gets its first page before its log, so no killed start looks like this.
 * @throws StorageFailure if the database has lost its contents
 */
export function refuseEmptied(path: string): void {
  if (!isEmptied(path)) return;
  throw new StorageFailure(
    "failed",
    `the database is damaged: it is empty, but ${path}-wal holds commits; ` +
      "restore a backup, or move both files away to start without their data",
  );
}

/** Returns true if a start would create a new database at `path`. */
export function lacksDatabase(path: string): boolean {
  try {
    return Deno.statSync(path).size <= 1 && !isEmptied(path);
  } catch (error) {
    // Whoever opens the database reports any other error.
    return error instanceof Deno.errors.NotFound;
  }
}

export function isEmptied(path: string): boolean {
  try {
    // SQLite takes a file of one byte for an empty one.
    return Deno.statSync(path).size <= 1 && hasCommit(`${path}-wal`);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    // The block may hold a commit.
    if (error instanceof UnreadableBlock) return true;
    throw error;
  }
}

/**
 * Returns true for a backup, or a copy by `VACUUM INTO`, that no broker has opened yet. SQLite flushes
 * the changed header before it creates a log. This process must have no connection to the database.
 */
export function neverHadLog(path: string): boolean {
  using file = new BlockFile(path);
  return deniesLog(file, 0);
}

/**
 * Returns true if a broker had the file open, and nothing has merged its log since. This process must have
 * no connection to the database.
 */
export function needsLog(path: string): boolean {
  using file = new BlockFile(path);
  const header = bytesOf(file, 0, DATABASE.applicationIdAt + 4);
  const mark = logMarkOf(numberAt(header, DATABASE.cookieAt));
  return numberAt(header, DATABASE.applicationIdAt) === mark && !deniesLog(file, 0);
}

/** Returns true if a log holds a first page which says, like a backup's, that there is no log. */
export function holdsHeaderOfCopy(path: string): boolean {
  using log = new BlockFile(path);
  return framesOf(log, 0).some(({ at, header, isOfThisLog }) =>
    isOfThisLog && numberAt(header, 0) === 1 && deniesLog(log, at + FRAME.headerBytes)
  );
}

function deniesLog(file: BlockFile, at: number): boolean {
  const header = bytesOf(file, at, DATABASE.usesLogAt + 2);
  return new TextDecoder().decode(header).startsWith(DATABASE.magic) &&
    header.subarray(DATABASE.usesLogAt).every((byte) => byte === 1);
}

function hasCommit(path: string): boolean {
  using log = new BlockFile(path);
  return framesOf(log, 0).some(({ commits }) => commits);
}

/**
 * What SQLite ignores at the end of a log. A crash may leave the last commit `unfinished`, so only a
 * sound commit behind a broken one shows that commits are `lost`.
 */
export type IgnoredCommits = "none" | "unfinished" | "lost";

/** @param validFrames the number of frames that SQLite has accepted */
export function ignoredCommits(path: string, validFrames: number): IgnoredCommits {
  using log = new BlockFile(path);
  const header = bytesOf(log, 0, LOG.headerBytes);
  if (validFrames === 0 && !isLogHeader(header)) return "lost";
  let ignored: IgnoredCommits = "none";
  // Each frame's checksum goes on from the stored one before it, so a break does not hide the rest.
  let soundAfter: Uint8Array | undefined;
  for (const { at, header: frame, isOfThisLog, commits } of framesOf(log, validFrames)) {
    const isSound = soundAfter !== undefined && isOfThisLog &&
      isSoundFrame(bytesOf(log, at, frameBytesOf(header)), soundAfter);
    if (isSound && commits) return "lost";
    if (commits) ignored = "unfinished";
    soundAfter = isSound || commits ? frame : undefined;
  }
  return ignored;
}

/** Returns true if a frame of an earlier round shows that the log ends before the byte `end`. */
export function endsBefore(path: string, end: number): boolean {
  using log = new BlockFile(path);
  return framesOf(log, 0).some(({ at, isOfThisLog }) =>
    !isOfThisLog && at + FRAME.headerBytes <= end
  );
}

/** Shortens a log to so many frames. The caller must hold SQLite's write lock. */
export function cutLog(path: string, frames: number, pageSize: number): void {
  using log = Deno.openSync(path, { write: true });
  const length = LOG.headerBytes + frames * (FRAME.headerBytes + pageSize);
  if (log.statSync().size <= length) return;
  log.truncateSync(length);
  log.syncSync();
}

interface LogFrame {
  readonly at: number;
  readonly header: Uint8Array;
  /** False if the frame is left from an earlier round of the log, or its header is damaged. */
  readonly isOfThisLog: boolean;
  readonly commits: boolean;
}

function* framesOf(log: BlockFile, skipped: number): Generator<LogFrame> {
  const start = bytesOf(log, 0, LOG.headerBytes);
  const length = frameBytesOf(start);
  const { size } = log;
  if (length < PAGE_BYTES.least || length > FRAME.headerBytes + PAGE_BYTES.most) return;
  for (let at = LOG.headerBytes + skipped * length; at + length <= size; at += length) {
    const header = bytesOf(log, at, FRAME.headerBytes);
    const isOfThisLog = saltsOf(header, FRAME) === saltsOf(start, LOG);
    yield {
      at,
      header,
      isOfThisLog,
      commits: isOfThisLog && numberAt(header, FRAME.commitAt) !== 0,
    };
  }
}

type Checksum = readonly [number, number];

function isLogHeader(header: Uint8Array): boolean {
  const [, last] = summed([0, 0], header.subarray(0, LOG.checksumAt));
  return numberAt(header, 0) === LOG_MAGIC && checksumOf(header, LOG)[1] === last;
}

function isSoundFrame(frame: Uint8Array, before: Uint8Array): boolean {
  const ofHeader = summed(checksumOf(before, FRAME), frame.subarray(0, FRAME.saltsAt));
  return `${summed(ofHeader, frame.subarray(FRAME.headerBytes))}` === `${checksumOf(frame, FRAME)}`;
}

function checksumOf(header: Uint8Array, { checksumAt }: { checksumAt: number }): Checksum {
  return [numberAt(header, checksumAt), numberAt(header, checksumAt + 4)];
}

/** The algorithm is that of https://sqlite.org/fileformat.html#checksum_algorithm. */
function summed([one, two]: Checksum, bytes: Uint8Array): Checksum {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at < bytes.length; at += 8) {
    one = (one + words.getUint32(at, true) + two) >>> 0;
    two = (two + words.getUint32(at + 4, true) + one) >>> 0;
  }
  return [one, two];
}

function numberAt(bytes: Uint8Array, at: number): number {
  return new DataView(bytes.buffer).getUint32(at);
}

/** What lies beyond the file's end reads as zeros. */
function bytesOf(file: BlockFile, at: number, length: number): Uint8Array {
  return file.read(at, new Uint8Array(length));
}
