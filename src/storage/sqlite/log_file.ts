/** Reads a write-ahead log outside SQLite, which holds no lock on that file. */
import { StorageFailure } from "../contract.ts";

/** The header of a write-ahead log has the page size, and salts that each of its frames repeats. */
export const LOG = { headerBytes: 32, pageSizeAt: 8, saltsAt: 16 };
export const FRAME = { headerBytes: 24, commitAt: 4, saltsAt: 8 };

const SMALLEST_PAGE_BYTES = 512;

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
  try {
    // SQLite takes a file of one byte for an empty one.
    if (Deno.statSync(path).size > 1 || !hasCommit(`${path}-wal`, 0)) return;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return;
    throw error;
  }
  throw new StorageFailure(
    "failed",
    `the database is damaged: it is empty, but ${path}-wal holds commits; ` +
      "restore a backup, or move both files away to start without their data",
  );
}

export function hasCommit(path: string, afterFrames: number): boolean {
  using log = Deno.openSync(path);
  const [header, frame] = [new Uint8Array(LOG.headerBytes), new Uint8Array(FRAME.headerBytes)];
  log.readSync(header);
  const [frameBytes, { size }] = [frameBytesOf(header), log.statSync()];
  if (frameBytes < SMALLEST_PAGE_BYTES) return false;
  for (
    let at = LOG.headerBytes + afterFrames * frameBytes;
    at + frameBytes <= size;
    at += frameBytes
  ) {
    log.seekSync(at, Deno.SeekMode.Start);
    log.readSync(frame);
    const commits = new DataView(frame.buffer).getUint32(FRAME.commitAt) !== 0;
    if (commits && saltsOf(frame, FRAME) === saltsOf(header, LOG)) return true;
  }
  return false;
}
