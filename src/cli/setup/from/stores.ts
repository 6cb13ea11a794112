/** Checks and copies a source's databases and snapshots. Nothing here adds a file beside them. */
import type { DatabaseSync } from "node:sqlite";
import { checkDatabase } from "../../../storage/damage/check/check_database.ts";
import { neverHadLog } from "../../../storage/damage/files/log_file.ts";
import { BESIDE_DATABASE } from "../../../storage/migrate/steps/places.ts";
import {
  isSnapshotFile,
  LOCK_FILE,
  MANIFEST_FILE,
} from "../../../storage/snapshot/files/file_names.ts";
import { SQLITE_BUSY, sqliteCode } from "../../../storage/sqlite/errors/result_codes.ts";
import { measureDiskSync } from "../../../platform/free_space.ts";
import { firstReadFailure } from "../../../storage/sqlite/workers/connection/connection.ts";
import { AMQP_TABLES } from "../../../storage/sqlite/workers/schema/amqp_schema.ts";
import {
  SCHEMA_VERSION,
  schemaFault,
  schemaVersion,
} from "../../../storage/sqlite/workers/schema/schema.ts";
import { partFault } from "../../../storage/sqlite/workers/schema/upgrade.ts";
import { entryAt, hasPlainFile, removeWhole, stepsTo } from "./plain_files.ts";
import { CannotCarry } from "./source.ts";
import { openDatabase } from "../../../storage/sqlite/file/open_database.ts";

export const SCRATCH_FOLDER = ".checked-copy";

const MIB = 1024 * 1024;

/** The broker needs room for its log and its reserve. */
const LEFT_FREE_BYTES = 32 * MIB;

export function isSnapshotFolder(store: string): boolean {
  return entryAt(store)?.isDirectory === true;
}

export function snapshotsIn(folder: string): string[] {
  return [...Deno.readDirSync(folder)].map(({ name }) => name)
    .filter((name) => isSnapshotFile(name) || name === MANIFEST_FILE)
    .filter((name) => hasPlainFile(`${folder}/${name}`));
}

/** The log counts twice, since it is copied and may then enlarge the database. */
export function bytesOfStore(store: string): number {
  const files = isSnapshotFolder(store)
    ? snapshotsIn(store).map((name) => `${store}/${name}`)
    : [store, `${store}-wal`, `${store}-wal`];
  return files.reduce((sum, file) => sum + (entryAt(file)?.size ?? 0), 0);
}

export function demandRoom(folder: string, bytes: number): void {
  const { available } = measureDiskSync(stepsTo(folder).findLast(entryAt) ?? "/");
  const needed = bytes + LEFT_FREE_BYTES;
  if (available >= needed) return;
  throw new CannotCarry(
    `${folder} has too little room: the data needs ${Math.ceil(needed / MIB)} MiB, ` +
      `and ${Math.floor(available / MIB)} MiB are free`,
  );
}

/** Taking the provider's lock would write to it, so this only tries to read it. */
export function demandStopped(store: string): void {
  const lock = isSnapshotFolder(store) ? `${store}/${LOCK_FILE}` : `${store}.lock`;
  if (!hasPlainFile(lock)) return;
  if (sqliteCode(querying(lock, firstReadFailure)) !== SQLITE_BUSY) return;
  throw new CannotCarry(`a broker is running on ${store}; stop it first`);
}

function querying<T>(path: string, query: (database: DatabaseSync) => T): T {
  using database = openDatabase(path, { readOnly: true });
  // The runtime would wait five seconds for a running broker.
  database.exec("PRAGMA busy_timeout=0");
  return query(database);
}

/** A log beside a file that never had one is another database's. */
export function copyDatabase(source: string, target: string): void {
  if (!hasPlainFile(source)) throw new Error(`${source} is missing`);
  copyPrivately(source, target);
  if (hasPlainFile(`${source}-wal`) && !neverHadLog(source)) {
    copyPrivately(`${source}-wal`, `${target}-wal`);
  }
}

/** The runtime's own copy would take over the mode, which on FAT lets everybody read. */
export function copyPrivately(source: string, target: string): void {
  using from = Deno.openSync(source);
  using to = Deno.openSync(target, { create: true, write: true, truncate: true, mode: 0o600 });
  const buffer = new Uint8Array(MIB);
  for (let length; (length = from.readSync(buffer)) !== null;) {
    for (let at = 0; at < length;) at += to.writeSync(buffer.subarray(at, length));
  }
  to.syncSync();
}

/**
 * Gives `read` a path that SQLite may open. It writes beside a database with a log even to read it,
 * so such a one is copied into `data` for that time. Only that disk is sure to have room.
 */
export function readingDatabase<T>(source: string, data: string, read: (path: string) => T): T {
  if (!hasPlainFile(source)) throw new Error(`${source} is missing`);
  const isAlone = BESIDE_DATABASE.every((suffix) => entryAt(source + suffix) === undefined);
  if (isAlone && neverHadLog(source)) return read(source);
  const scratch = `${data}/${SCRATCH_FOLDER}`;
  removeWhole(scratch);
  demandRoom(data, bytesOfStore(source));
  const hadData = entryAt(data) !== undefined;
  Deno.mkdirSync(scratch, { recursive: true, mode: 0o700 });
  try {
    copyDatabase(source, `${scratch}/copy`);
    return read(`${scratch}/copy`);
  } finally {
    removeWhole(scratch);
    if (!hadData) Deno.removeSync(data);
  }
}

/** @throws CannotCarry for a newer format, or another error that describes the first damage */
export function demandSound(source: string, data: string): void {
  readingDatabase(source, data, (path) => {
    querying(path, (database) => {
      const fault = schemaFault(database);
      if (fault === "new") throw new Error("it is empty");
      if (schemaVersion(database) > SCHEMA_VERSION || partFault(database, AMQP_TABLES)) {
        throw new CannotCarry(`a newer saguin wrote ${source}; use the setup of that version`);
      }
    });
    // As in a restore, a garbled note or message does not cost the whole database.
    checkDatabase(
      path,
      {
        finding(sentence) {
          throw new Error(sentence.replaceAll(path, "the file"));
        },
        survivable() {},
        note() {},
        progress() {},
      },
      { checksums: false },
    );
  });
}
