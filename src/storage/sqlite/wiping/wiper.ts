import type { DatabaseSync } from "node:sqlite";
import { SQLITE_BUSY, sqliteCode } from "../errors/result_codes.ts";
import { identityOf, type OpenedFile, whyReplaced } from "../file/file_identity.ts";
import { pragma, pragmaNumber } from "../workers/connection/connection.ts";
import type { DiskSpace } from "../workers/space/disk_space.ts";
import { FileRemains, FIRST_WIPED_PAGE } from "./file_remains.ts";

/** Publishes wait while a step writes, so it overwrites pages of about so many bytes at most. */
const STEP_BYTES = 2 * 1024 * 1024;

/** The pages to which only the first page or a row of the schema links. */
const SCHEMA_AND_ROOTS = "SELECT pageno FROM dbstat WHERE name = 'sqlite_schema' " +
  "UNION ALL SELECT rootpage FROM sqlite_schema WHERE rootpage > 0";

/** What the next step does. After `blocked` it tries again to write. */
export type WipeProgress = "search" | "write" | "blocked" | "done";

/**
 * Wipes the remains of deleted data from an open database, in short steps on the writer thread.
 *
 * A search needs no lock, and only finds candidates. A step that writes first merges the log and then takes
 * the write lock. The file is then the whole database, no reader has an older state of it, and no checkpoint
 * has anything to copy but the first page. Only then are the candidates read again and overwritten.
 *
 * A first pass over the file overwrites nothing. It looks in the same way for a page in use that is listed as
 * free, because a salvage could still save its rows.
 */
export class Wiper {
  readonly #opened: OpenedFile;
  /** Closing it drops all of SQLite's locks in this process, so it stays open as long as the database. */
  #file: Deno.FsFile | undefined;
  /** Undefined between two wipes. */
  #remains: FileRemains | undefined;
  #next = FIRST_WIPED_PAGE;
  #found: number[] = [];
  #isFirstPass = true;

  constructor(
    private readonly database: DatabaseSync,
    path: string,
    private readonly disk: DiskSpace,
  ) {
    this.#opened = { path, identity: identityOf(Deno.statSync(path)) };
  }

  /** The step after `done` begins a new wipe. After an error, the same step can be tried again. */
  step(): WipeProgress {
    if (this.#searches()) {
      this.#next = this.#isFirstPass
        ? this.#remains!.searchLinks(this.#next, this.#found)
        : this.#remains!.search(this.#next, this.#found);
    } else {
      const isLast = this.#next > (this.#remains?.pages ?? Infinity);
      if (!this.#write(isLast)) return "blocked";
      if (isLast) {
        this.#next = FIRST_WIPED_PAGE;
        this.#isFirstPass = !this.#isFirstPass;
        if (this.#isFirstPass) {
          this.#remains = undefined;
          return "done";
        }
      }
    }
    return this.#searches() ? "search" : "write";
  }

  /** Call it after closing the database. */
  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #searches(): boolean {
    const remains = this.#remains;
    return remains !== undefined && this.#next <= remains.pages &&
      this.#found.length * remains.pageSize < STEP_BYTES;
  }

  /**
   * Returns false if another connection is in the way.
   * @param isLast true at the end of a pass
   */
  #write(isLast: boolean): boolean {
    const file = this.#file ??= this.#open();
    const version = pragmaNumber(this.database, "data_version");
    // The log's old frames have the same remains, so the last step empties it.
    if (!this.disk.mergeLog(isLast && !this.#isFirstPass) || !this.#lock()) return false;
    try {
      // Another program has committed since the checkpoint.
      if (pragmaNumber(this.database, "data_version") !== version) return false;
      const remains = new FileRemains(file);
      if (this.#isFirstPass) remains.checkFreeList(this.#schemaAndRoots(), this.#found);
      // A trunk is reused with its contents, and may then lie behind the search.
      if (isLast || !this.#isFirstPass) remains.wipe([...remains.staleTrunks, ...this.#found]);
      this.#remains = remains;
    } finally {
      this.database.prepare("ROLLBACK").run();
      // A cached page would bring its remains back at its next change.
      pragma(this.database, "shrink_memory");
    }
    file.syncDataSync();
    this.#found = [];
    return true;
  }

  #schemaAndRoots(): number[] {
    return this.database.prepare(SCHEMA_AND_ROOTS).all().map(({ pageno }) => Number(pageno));
  }

  #lock(): boolean {
    try {
      this.database.prepare("BEGIN IMMEDIATE").run();
      return true;
    } catch (error) {
      if (sqliteCode(error) !== SQLITE_BUSY) throw error;
      return false;
    }
  }

  #open(): Deno.FsFile {
    const file = Deno.openSync(this.#opened.path, { read: true, write: true });
    const why = whyReplaced(this.#opened, file.statSync());
    if (why === undefined) return file;
    file.close();
    throw new Error(why);
  }
}
