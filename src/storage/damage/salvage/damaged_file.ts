/**
 * Opens a damaged database under another name, so that SQLite touches no file beside it. That name
 * is a hard link where possible, since a small disk has no room for a third copy.
 */
import { Buffer } from "node:buffer";
import { DatabaseSync } from "node:sqlite";
import { dirname } from "node:path/posix";
import { inheritOwner } from "../../../platform/file_owner.ts";
import { removeIfThere, syncDirectory } from "../../../platform/files.ts";
import type { Log } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";
import { BESIDE_DATABASE, lookAt, refusal } from "../../migrate/places.ts";
import { showsDamage } from "../../sqlite/damage.ts";
import { FRAME, type IgnoredCommits, ignoredCommits, LOG, saltsOf } from "../log_file.ts";
import { editSchema } from "../../sqlite/tables/index_list.ts";
import { pragma, sizeOf } from "../../sqlite/workers/connection.ts";
import { schemaFault, schemaVersion } from "../../sqlite/workers/schema.ts";

/** A row of `sqlite_schema`. */
export interface SchemaObject {
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly root: bigint;
  readonly sql: string | null;
}

const HEADER_PAGES_AT = 28;
const SHM_FRAMES_AT = 16;
const SHM_COMMITS_AT = 8;
const COPIED_BYTES = 4096;
/** EIO, EBADMSG and EUCLEAN. The runtime gives only the first a code. */
const UNREADABLE_SECTOR = /\(os error (5|74|117)\)/;

/** The suffix of the copy that `keepDamagedLog` makes. */
export const KEPT_LOG = ".damaged-wal";

export class NothingReadable extends StorageFailure {
  constructor(readonly why: string, cause?: unknown) {
    const advice =
      "restore a backup, or move the database's files away to start without their data";
    super("failed", `nothing can be read: ${why}; ${advice}`, { cause });
  }
}

export class DamagedFile {
  database!: DatabaseSync;
  version = 0;
  pageSize = 0;
  /** The size before any truncation. */
  bytes = 0;
  /**
   * SQLite ignores all commits behind a damaged place of the write-ahead log. On a disk that damages
   * files, a last commit that looks unfinished may have been acknowledged, so it counts too.
   */
  lostCommits = false;

  constructor(private readonly source: string, readonly path: string) {}

  open(): void {
    if (sizeOf(this.source) <= 1) throw new NothingReadable(`${this.source} is empty`);
    this.#place(linkOrCopy);
    this.#connect(true);
    const fault = schemaFault(this.database);
    if (fault === "new") throw refusal(`${this.source} is empty; name a database of saguin`);
    if (fault !== undefined) throw refusal(`${this.source}: ${fault}`);
    this.version = schemaVersion(this.database);
    this.pageSize = Number(pragma(this.database, "page_size").page_size);
    const stated = bytesAt(this.path, HEADER_PAGES_AT, 4).readUint32BE() * this.pageSize;
    this.bytes = Math.max(stated, sizeOf(this.path) + sizeOf(`${this.path}-wal`));
    this.lostCommits = ignoredIn(this.path) !== "none" ||
      lookAt(this.source + KEPT_LOG) !== undefined;
    if (sizeOf(this.path) % this.pageSize === 0) return;
    this.#copy();
    this.#connect(true);
  }

  /** Yields each frame of the write-ahead log, valid or not. It begins with its page's number. */
  *frames(suffix = "-wal"): Generator<Buffer> {
    const log = this.source + suffix;
    const length = FRAME.headerBytes + this.pageSize;
    for (let at = LOG.headerBytes; at < sizeOf(log); at += length) yield bytesAt(log, at, length);
  }

  endsWithinFrame(): boolean {
    const size = sizeOf(`${this.source}-wal`);
    const cut = (size - LOG.headerBytes) % (FRAME.headerBytes + this.pageSize);
    if (size <= LOG.headerBytes) return size > 0 && cut !== 0;
    // SQLite itself shortens a reused log to any length, but within a frame that has old salts.
    const header = (at: number) => bytesAt(`${this.source}-wal`, at, LOG.headerBytes);
    return cut > 0 &&
      (cut < FRAME.headerBytes || saltsOf(header(size - cut), FRAME) === saltsOf(header(0), LOG));
  }

  /** SQLite knows no table behind a damaged page of the schema, so a copy gets a new schema. */
  redefine(objects: readonly SchemaObject[]): void {
    this.#copy();
    // The new schema must not take the numbers of pages that were cut off.
    const lengthen = () => Deno.truncateSync(this.path, this.bytes - this.bytes % this.pageSize);
    lengthen();
    this.#connect(false);
    pragma(this.database, "wal_checkpoint(TRUNCATE)");
    this.database.close();
    lengthen();
    {
      using empty = new DatabaseSync(`${this.path}-empty`);
      empty.exec(`PRAGMA page_size=${this.pageSize}; CREATE VIEW v AS SELECT 1; DROP VIEW v`);
      const first = bytesAt(`${this.path}-empty`, 0, this.pageSize);
      using file = Deno.openSync(this.path, { write: true });
      // Without a number of pages in the header, SQLite goes by the size of the file.
      first.fill(0, HEADER_PAGES_AT, HEADER_PAGES_AT + 4);
      file.writeSync(first);
    }
    this.#connect(false);
    pragma(this.database, "synchronous=OFF");
    addToSchema(this.database, objects);
    this.#connect(true);
  }

  /** SQLite would fill half a page with zeros, and so change the row at the cut. */
  #copy(): void {
    this.#place(copyReadable);
    Deno.truncateSync(this.path, sizeOf(this.path) - sizeOf(this.path) % this.pageSize);
  }

  #place(put: (from: string, to: string) => void): void {
    this[Symbol.dispose]();
    put(this.source, this.path);
    if (sizeOf(`${this.source}-wal`) > 0) copyReadable(`${this.source}-wal`, `${this.path}-wal`);
  }

  #connect(readOnly: boolean): void {
    if (this.database?.isOpen) this.database.close();
    const options = { readOnly, defensive: false };
    this.database = new DatabaseSync(this.path, options);
    // With this, SQLite takes a truncated file and a damaged schema.
    pragma(this.database, "writable_schema=ON");
    if (readOnly) this.database.prepare("BEGIN").run();
  }

  [Symbol.dispose](): void {
    if (this.database?.isOpen) this.database.close();
    for (const side of [...BESIDE_DATABASE, "-empty", ""]) removeIfThere(this.path + side);
  }
}

export function addToSchema(database: DatabaseSync, objects: readonly SchemaObject[]): void {
  editSchema(database, () => {
    const insert = database.prepare("INSERT INTO sqlite_schema VALUES (?, ?, ?, ?, ?)");
    for (const { type, name, table, root, sql } of objects) {
      insert.run(type, name, table, root, sql);
    }
  });
}

export function bytesAt(path: string, at: number, length: number): Buffer {
  using file = Deno.openSync(path);
  const bytes = Buffer.alloc(length);
  readAt(file, at, bytes);
  return bytes;
}

/** A sector that the disk cannot read becomes zeros. */
function readAt(file: Deno.FsFile, at: number, bytes: Uint8Array): void {
  try {
    file.seekSync(at, Deno.SeekMode.Start);
    bytes.fill(0);
    file.readSync(bytes);
  } catch (error) {
    if (!UNREADABLE_SECTOR.test(String(error))) throw error;
  }
}

function linkOrCopy(from: string, to: string): void {
  try {
    Deno.linkSync(from, to);
  } catch {
    copyReadable(from, to);
  }
}

function copyReadable(from: string, to: string): void {
  using source = Deno.openSync(from);
  using copy = Deno.openSync(to, { createNew: true, write: true, mode: 0o600 });
  inheritOwner(to);
  const bytes = new Uint8Array(COPIED_BYTES);
  const { size } = source.statSync();
  let at = 0;
  while (at < size) {
    readAt(source, at, bytes);
    const written = copy.writeSync(bytes.subarray(0, size - at));
    at += written;
  }
}

/**
 * Warns of a write-ahead log with commits that SQLite ignores, before a connection that may write
 * destroys the signs of that loss. This process must have no connection to the database.
 */
export function warnOfDamagedLog(path: string, provider: string, log: Log): IgnoredCommits {
  if (sizeOf(path) <= 1 || sizeOf(`${path}-wal`) <= LOG.headerBytes) return "none";
  try {
    // The first read counts the valid frames, even if it then fails.
    using database = new DatabaseSync(path, { readOnly: true });
    pragma(database, "user_version");
  } catch (error) {
    // The provider's own connection waits for a lock, and reports any other fault.
    if (!showsDamage(error)) return "none";
  }
  const ignored = isIndexRebuilt(path) ? ignoredIn(path) : "none";
  if (ignored === "lost") log.warn("the last commits of a -wal file are lost", { provider, path });
  return ignored;
}

/** Another program can keep the index of a killed broker, which lacks an unacknowledged commit. */
function isIndexRebuilt(path: string): boolean {
  const index = `${path}-shm`;
  return sizeOf(index) > 0 && bytesAt(index, SHM_COMMITS_AT, 4).readUint32LE() === 0;
}

export function keepDamagedLog(path: string): void {
  removeIfThere(path + KEPT_LOG);
  copyReadable(`${path}-wal`, path + KEPT_LOG);
  using copy = Deno.openSync(path + KEPT_LOG);
  copy.syncSync();
  syncDirectory(dirname(path));
}

/** Call it after SQLite has read the log, and so has counted its valid frames. */
function ignoredIn(path: string): IgnoredCommits {
  if (sizeOf(`${path}-wal`) <= LOG.headerBytes) return "none";
  return ignoredCommits(`${path}-wal`, bytesAt(`${path}-shm`, SHM_FRAMES_AT, 4).readUint32LE());
}
