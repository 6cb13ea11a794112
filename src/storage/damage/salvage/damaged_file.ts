/**
 * Opens a damaged database under another name, so that SQLite touches no file beside it. That name
 * is a hard link where possible, since a small disk has no room for a third copy.
 */
import { Buffer } from "node:buffer";
import type { DatabaseSync } from "node:sqlite";
import { dirname } from "node:path/posix";
import { inheritOwner } from "../../../platform/file_owner.ts";
import { removeIfThere, syncDirectory } from "../../../platform/files.ts";
import type { Log } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";
import { BESIDE_DATABASE, lookAt, refusal } from "../../migrate/steps/places.ts";
import { showsDamage } from "../../sqlite/errors/damage.ts";
import {
  endsBefore,
  FRAME,
  type IgnoredCommits,
  ignoredCommits,
  LOG,
  neverHadLog,
  saltsOf,
} from "../files/log_file.ts";
import { editSchema } from "../../sqlite/tables/index_list.ts";
import {
  openWaiting,
  pragma,
  pragmaNumber,
  sizeOf,
} from "../../sqlite/workers/connection/connection.ts";
import { schemaFault, schemaVersion } from "../../sqlite/workers/schema/schema.ts";
import {
  BLOCK_BYTES,
  BlockFile,
  demandReadable,
  failingBlocks,
  FileSystemFailure,
  UnreadableBlock,
} from "../files/blocks.ts";
import { BadBlocks, demandSomeBlock } from "../files/disk.ts";
import { BEFORE_SECOND_READ_MS } from "../files/second_read.ts";
import { FailedReads, fails, FailureHasPassed } from "./failed_reads.ts";
import { isFailedRead, mayPass } from "../../sqlite/errors/result_codes.ts";
import { measureDiskSync } from "../../../platform/free_space.ts";
import { openDatabase } from "../../sqlite/file/open_database.ts";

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
const SHM_IS_BUILT_AT = 12;

/** The suffix of the copy that `keepDamagedLog` makes. */
export const KEPT_LOG = ".damaged-wal";

export const RESTORE_ADVICE =
  "restore a backup, or move the database's files away to start without their data";

export class NothingReadable extends StorageFailure {
  constructor(readonly why: string, cause?: unknown) {
    super("failed", `nothing can be read: ${why}; ${RESTORE_ADVICE}`, { cause });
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

  readonly failedReads = new FailedReads();
  /** By the suffix of their file. They read as zeros. */
  readonly #bad: Readonly<Record<string, BadBlocks>>;
  #isLinked = false;

  /**
   * @param isLastTry true if the salvage cannot begin again
   * @throws FileSystemFailure
   */
  constructor(
    private readonly source: string,
    readonly path: string,
    private readonly isLastTry = false,
  ) {
    this.#bad = Object.fromEntries(
      ["", "-wal", KEPT_LOG].map((suffix) => [suffix, new BadBlocks(source, suffix)]),
    );
  }

  /** A sentence for each file that has bad blocks. */
  get unreadable(): string[] {
    return Object.values(this.#bad).flatMap(({ sentences }) => sentences);
  }

  /** True if the log has frames, and its first block is bad. */
  get lacksStartOfLog(): boolean {
    return this.#bad["-wal"].has(0) && sizeOf(`${this.source}-wal`) > LOG.headerBytes;
  }

  open(): void {
    if (sizeOf(this.source) <= 1) throw new NothingReadable(`${this.source} is empty`);
    // SQLite does not open such a file. In a copy, the log may still give it the first page.
    const lacksHeader = this.#bad[""].has(0);
    if (lacksHeader && !this.#hasLogAndRoom()) throw new NothingReadable(this.unreadable[0]);
    this.#place(!lacksHeader);
    this.#connect(true);
    const fault = schemaFault(this.database);
    // Until its first checkpoint, a database has all its tables in the log.
    if (fault === "new" && this.#bad["-wal"].first) throw new NothingReadable(this.unreadable[0]);
    if (fault === "new") throw refusal(`${this.source} is empty; name a database of saguin`);
    if (fault !== undefined) throw refusal(`${this.source}: ${fault}`);
    this.version = schemaVersion(this.database);
    this.pageSize = pragmaNumber(this.database, "page_size");
    const stated = bytesAt(this.path, HEADER_PAGES_AT, 4).readUint32BE() * this.pageSize;
    this.bytes = Math.max(stated, sizeOf(this.path) + sizeOf(`${this.path}-wal`));
    this.lostCommits = ignoredIn(this.path) !== "none" || this.#hasUnreadableCommits() ||
      lookAt(this.source + KEPT_LOG) !== undefined;
    if (sizeOf(this.path) % this.pageSize === 0) return;
    this.#copy();
    this.#connect(true);
  }

  #hasLogAndRoom(): boolean {
    const logged = sizeOf(`${this.source}-wal`);
    const { available } = measureDiskSync(dirname(this.path));
    return logged > LOG.headerBytes && available > 2 * (sizeOf(this.source) + logged);
  }

  #hasUnreadableCommits(): boolean {
    const { first } = this.#bad["-wal"];
    const copy = `${this.path}-wal`;
    return first !== undefined && !(sizeOf(copy) > 0 && endsBefore(copy, first.at));
  }

  /** Returns undefined if `read` meets damage. It must change nothing, because it is repeated. */
  unlessUnreadable<T>(read: () => T): T | undefined {
    let result: T | undefined;
    if (fails(() => result = read())) this.failedReads.add(read);
    return result;
  }

  /**
   * Call it before what could not be read is given up.
   * @throws FailureHasPassed or FileSystemFailure
   */
  confirmFailedReads(): void {
    if (this.failedReads.isEmpty) return;
    this.failedReads.pause();
    this.demandWorkingDisk();
    // SQLite does not know the tables whose definitions it has failed to read.
    for (const mode of ["RESET", "ON"]) {
      this.database.prepare(`PRAGMA writable_schema=${mode}`).run();
    }
    if (!this.failedReads.failAgain() && !this.isLastTry) throw new FailureHasPassed();
    demandSomeBlock(this.source);
  }

  /** @throws FileSystemFailure if the disk or one of the copies is to blame for a failed read */
  demandWorkingDisk(): void {
    demandSomeBlock(this.source);
    try {
      if (!this.#isLinked) demandReadable(this.path);
      demandReadable(`${this.path}-wal`);
    } catch (error) {
      throw new FileSystemFailure((error as Error).message);
    }
  }

  /** Returns undefined for a page that SQLite cannot read either. */
  page(number: number): Buffer | undefined {
    const at = (number - 1) * this.pageSize;
    const bad = this.#isLinked ? this.#bad[""] : undefined;
    return bad?.has(at) ? undefined : bytesAt(this.path, at, this.pageSize, bad);
  }

  /** Yields each frame of the write-ahead log, valid or not. It begins with its page's number. */
  *frames(suffix = "-wal"): Generator<Buffer> {
    const log = this.source + suffix;
    const length = FRAME.headerBytes + this.pageSize;
    for (let at = LOG.headerBytes; at < sizeOf(log); at += length) {
      yield bytesAt(log, at, length, this.#bad[suffix]);
    }
  }

  endsWithinFrame(): boolean {
    const size = sizeOf(`${this.source}-wal`);
    const cut = (size - LOG.headerBytes) % (FRAME.headerBytes + this.pageSize);
    if (size <= LOG.headerBytes) return size > 0 && cut !== 0;
    // SQLite itself shortens a reused log to any length, but within a frame that has old salts.
    const header = (at: number) =>
      bytesAt(`${this.source}-wal`, at, LOG.headerBytes, this.#bad["-wal"]);
    return cut > 0 &&
      (cut < FRAME.headerBytes || saltsOf(header(size - cut), FRAME) === saltsOf(header(0), LOG));
  }

  /** SQLite knows no table behind a damaged page of the schema, so a copy gets a new schema. */
  redefine(objects: readonly SchemaObject[]): void {
    this.confirmFailedReads();
    this.#copy();
    // The new schema must not take the numbers of pages that were cut off.
    const lengthen = () => Deno.truncateSync(this.path, this.bytes - this.bytes % this.pageSize);
    lengthen();
    this.#connect(false);
    pragma(this.database, "wal_checkpoint(TRUNCATE)");
    this.database.close();
    lengthen();
    {
      using empty = openDatabase(`${this.path}-empty`);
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
    this.#place(false);
    Deno.truncateSync(this.path, sizeOf(this.path) - sizeOf(this.path) % this.pageSize);
  }

  #place(mayLink: boolean): void {
    this[Symbol.dispose]();
    this.#isLinked = mayLink && linked(this.source, this.path);
    if (!this.#isLinked) copyReadable(this.source, this.path, this.#bad[""]);
    const bad = this.#bad["-wal"];
    // Beside a backup, only a whole log can show that it is not another database's.
    if (sizeOf(`${this.source}-wal`) === 0 || bad.first && neverHadLog(this.path)) return;
    copyReadable(`${this.source}-wal`, `${this.path}-wal`, bad);
  }

  #connect(readOnly: boolean): void {
    if (this.database?.isOpen) this.database.close();
    const options = { readOnly, defensive: false };
    this.database = openWaiting(this.path, options);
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

function bytesAt(path: string, at: number, length: number, bad?: Pick<BadBlocks, "has">): Buffer {
  using file = new BlockFile(path);
  const bytes = Buffer.alloc(length);
  readAt(file, at, bytes, bad);
  return bytes;
}

/** The blocks that are known to be bad become zeros, and any other failure is thrown. */
function readAt(
  file: BlockFile,
  at: number,
  bytes: Uint8Array,
  bad?: Pick<BadBlocks, "has">,
): void {
  bytes.fill(0);
  for (let done = 0; done < bytes.length;) {
    const end = done + BLOCK_BYTES - (at + done) % BLOCK_BYTES;
    if (!bad?.has(at + done)) file.read(at + done, bytes.subarray(done, end));
    done = end;
  }
}

/** Returns false on a file system without hard links, or across two. */
function linked(from: string, to: string): boolean {
  try {
    Deno.linkSync(from, to);
    return true;
  } catch {
    return false;
  }
}

function copyReadable(from: string, to: string, bad?: Pick<BadBlocks, "has">): void {
  using source = new BlockFile(from);
  using copy = Deno.openSync(to, { createNew: true, write: true, mode: 0o600 });
  inheritOwner(to);
  const bytes = new Uint8Array(BLOCK_BYTES);
  const { size } = source;
  let at = 0;
  while (at < size) {
    readAt(source, at, bytes, bad);
    const written = copy.writeSync(bytes.subarray(0, size - at));
    at += written;
  }
}

/**
 * Warns of a write-ahead log with commits that SQLite ignores, before a connection that may write
 * destroys the signs of that loss. This process must have no connection to the database.
 * @throws if a read fails, since the log's end is then unknown
 */
export function warnOfDamagedLog(path: string, provider: string, log: Log): IgnoredCommits {
  if (sizeOf(path) <= 1 || sizeOf(`${path}-wal`) <= LOG.headerBytes) return "none";
  try {
    // The first read counts the valid frames, even if it then fails.
    using database = openWaiting(path, { readOnly: true, timeout: 0 });
    pragma(database, "user_version");
  } catch (error) {
    // The provider's own connection waits for a lock, and reports any other fault.
    if (!showsDamage(error)) return "none";
    if (isFailedRead(error) || mayPass(error) && inIndex(path, SHM_IS_BUILT_AT) === 0) throw error;
  }
  const ignored = isIndexRebuilt(path) ? ignoredIn(path) : "none";
  if (ignored === "lost") log.warn("the last commits of a -wal file are lost", { provider, path });
  return ignored;
}

/** Like `warnOfDamagedLog`, for a log with a bad block. SQLite may stop at other damage before it. */
export function warnOfUnreadableLog(path: string, provider: string, log: Log): IgnoredCommits {
  try {
    return warnOfDamagedLog(path, provider, log);
  } catch (error) {
    if (!showsDamage(error)) throw error;
    // SQLite itself has met the block, so it does not open the database, and a salvage reports.
    if (!(error instanceof UnreadableBlock)) return "none";
    try {
      if (endsBefore(error.path, error.at)) return "none";
    } catch (again) {
      if (!(again instanceof UnreadableBlock)) throw again;
    }
  }
  log.warn("the last commits of a -wal file are lost", { provider, path });
  return "lost";
}

/** Another program can keep the index of a killed broker, which lacks an unacknowledged commit. */
function isIndexRebuilt(path: string): boolean {
  return inIndex(path, SHM_COMMITS_AT) === 0;
}

/** Returns a number from the header of the log's index, if that file is there. */
function inIndex(path: string, at: number): number | undefined {
  const index = `${path}-shm`;
  try {
    return sizeOf(index) > 0 ? bytesAt(index, at, 4).readUint32LE() : undefined;
  } catch (error) {
    if (!isFailedRead(error)) throw error;
    // SQLite makes the index anew, so it is no part of the data.
    throw new FileSystemFailure(`${(error as Error).message}, and remove that file`);
  }
}

/** Only a block that fails again after a pause becomes zeros. Any other failure is thrown. */
export async function keepDamagedLog(path: string): Promise<void> {
  const blockOf = (at: number) => Math.floor(at / BLOCK_BYTES);
  const failing = () => new Set(failingBlocks(`${path}-wal`).map(({ at }) => blockOf(at)));
  let bad = failing();
  if (bad.size > 0) {
    await new Promise((resolve) => setTimeout(resolve, BEFORE_SECOND_READ_MS));
    bad = bad.intersection(failing());
  }
  removeIfThere(path + KEPT_LOG);
  copyReadable(`${path}-wal`, path + KEPT_LOG, { has: (at) => bad.has(blockOf(at)) });
  using copy = Deno.openSync(path + KEPT_LOG);
  copy.syncSync();
  syncDirectory(dirname(path));
}

/** Call it after SQLite has read the log, and so has counted its valid frames. */
function ignoredIn(path: string): IgnoredCommits {
  if (sizeOf(`${path}-wal`) <= LOG.headerBytes) return "none";
  return ignoredCommits(`${path}-wal`, inIndex(path, SHM_FRAMES_AT) ?? 0);
}
