/**
 * A new database is built as `<path>.moving`, and gets its name when it is complete and on the disk.
 * A draft that a kill has left keeps a broker from starting empty, until the next attempt replaces it.
 */
import { dirname } from "node:path/posix";
import type { DatabaseSync } from "node:sqlite";
import { inheritOwner } from "../../../platform/file_owner.ts";
import {
  behindLinks,
  createPrivate,
  removeIfThere,
  replaceFile,
  syncDirectory,
} from "../../../platform/files.ts";
import { ProviderLock } from "../../opening/lock.ts";
import { openForWriting, pragma } from "../../sqlite/workers/connection/connection.ts";
import { createSchema, SCHEMA_VERSION } from "../../sqlite/workers/schema/schema.ts";
import { MOVING } from "../../opening/unfinished.ts";
import { BESIDE_DATABASE, freeForDatabase, lookAt, refusal } from "../steps/places.ts";
import type { MigrationStamp } from "../steps/report.ts";

/** SQLite runs a checkpoint between transactions once the write-ahead log has this many pages. */
const CHECKPOINT_PAGES = 16_384;

export class DatabaseDraft implements Disposable {
  readonly #path: string;
  readonly #draft: string;
  readonly #lock: ProviderLock;
  /** True if an earlier attempt was cut off. Only a success takes that sign away. */
  #wasLeft = false;
  #database: DatabaseSync | undefined;
  #isInstalled = false;

  /** @throws StorageFailure if `path` exists already, or a broker holds its lock */
  constructor(path: string) {
    this.#path = behindLinks(path);
    this.#draft = this.#path + MOVING;
    freeForDatabase(this.#path);
    this.#lock = ProviderLock.takeFor(`${this.#path}.lock`, path, dirname(this.#path));
    try {
      freeForDatabase(this.#path);
      inheritOwner(this.#lock.path);
      this.#wasLeft = !createPrivate(this.#draft);
      if (this.#wasLeft) this.#empty();
      else this.#dropLog();
      inheritOwner(this.#draft);
      syncDirectory(dirname(this.#path));
    } catch (error) {
      this.#lock.abandon();
      throw error;
    }
  }

  /** Returns true if a migration into the missing database `path` was cut off, or is running. */
  static isLeftFor(path: string): boolean {
    return lookAt(path) === undefined && lookAt(behindLinks(path) + MOVING) !== undefined;
  }

  /** Creates the broker's tables. An undefined `pageSize` means the default. */
  open({ revision, now }: MigrationStamp, pageSize?: number): DatabaseSync {
    // An earlier call may have failed half-way.
    if (this.#database !== undefined) this.#empty();
    const database = this.#database = openForWriting(this.#draft, pageSize);
    pragma(database, `wal_autocheckpoint=${CHECKPOINT_PAGES}`);
    createSchema(database, revision, now);
    // Without a version, no broker and no command accepts the draft, under whatever name.
    pragma(database, "user_version=0");
    return database;
  }

  /** Call it after `open`, when all is written. */
  install(): void {
    const database = this.#database!;
    pragma(database, `user_version=${SCHEMA_VERSION}`);
    // The checkpoint flushes the file. Its log is not renamed, so nothing may stay in that.
    if (pragma(database, "wal_checkpoint(TRUNCATE)").busy !== 0) {
      throw refusal(`another program is reading ${this.#draft}; end it, and run this again`);
    }
    database.close();
    freeForDatabase(this.#path);
    Deno.renameSync(this.#draft, this.#path);
    this.#isInstalled = true;
    syncDirectory(dirname(this.#path));
  }

  /** Ends a run that has succeeded without needing a database. */
  withdraw(): void {
    this.#wasLeft = false;
  }

  [Symbol.dispose](): void {
    try {
      if (this.#isInstalled) return;
      if (this.#wasLeft) return this.#empty();
      this.#dropLog();
      Deno.removeSync(this.#draft);
    } finally {
      this.#lock.abandon();
    }
  }

  /** The name is never free meanwhile. */
  #empty(): void {
    this.#dropLog();
    replaceFile(this.#draft, new Uint8Array(), 0o600, inheritOwner);
  }

  /** Closes the draft, and removes the files that SQLite keeps beside it. */
  #dropLog(): void {
    if (this.#database?.isOpen) this.#database.close();
    for (const suffix of BESIDE_DATABASE) removeIfThere(this.#draft + suffix);
  }
}
