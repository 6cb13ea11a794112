/** Opens the channels of a database, a backup, a snapshot directory or a PostgreSQL schema. */
import type { DatabaseSync } from "node:sqlite";
import { behindLinks } from "../../platform/files.ts";
import { errorText } from "../../platform/log/log.ts";
import { StorageFailure } from "../contract.ts";
import { isReadOnly, SQLITE_NOTADB, sqliteCode } from "../sqlite/errors/result_codes.ts";
import type { Target } from "../postgresql/client/connection.ts";
import { FileDirectory } from "../snapshot/files/directory.ts";
import { isSnapshotFile } from "../snapshot/files/file_names.ts";
import { advisedText } from "../sqlite/errors/damage.ts";
import { neverHadLog } from "../damage/files/log_file.ts";
import { SqliteStoredData } from "../sqlite/stored_data.ts";
import {
  firstReadFailure,
  mayWriteAsOwner,
  openCopy,
  openInPlace,
  sizeOf,
} from "../sqlite/workers/connection/connection.ts";
import { schemaFault } from "../sqlite/workers/schema/schema.ts";
import type { StoredData } from "../contract/stored_data.ts";
import { refuseUnfinishedDatabase, unfinishedSnapshots } from "../opening/unfinished.ts";
import { DatabaseChannels } from "./database.ts";
import { SnapshotChannels } from "./snapshots.ts";
import type { ChannelData } from "./channel_data.ts";

/** @throws StorageFailure, or the error of a file or a server; `sourceError` explains each */
export async function openChannels(source: string | Target): Promise<ChannelData> {
  if (typeof source !== "string") {
    const { PostgresqlStoredData } = await import("../postgresql/stored_data.ts");
    return await ofDatabase(new PostgresqlStoredData(source, true, true));
  }
  refuseUnfinishedDatabase(source);
  const { isDirectory, isFile } = Deno.statSync(source);
  if (isFile) return await ofDatabase(new SqliteStoredData({ filePath: source }, openSupported));
  if (!isDirectory) throw new StorageFailure("failed", "it is neither a file nor a directory");
  const files = await new FileDirectory(source).list();
  const unfinished = unfinishedSnapshots(source, files);
  if (unfinished !== undefined) throw new StorageFailure("failed", unfinished);
  const database = files.find((name) => name.endsWith(".db"));
  if (database === undefined || files.some(isSnapshotFile)) {
    return new SnapshotChannels(source, files);
  }
  throw new StorageFailure("failed", `it has no snapshots; name its database, such as ${database}`);
}

/** Returns the sentence for an error of a source, or undefined if the error is a bug. */
export function sourceError(error: unknown): string | undefined {
  if (sqliteCode(error) === SQLITE_NOTADB) return "it is not a SQLite database";
  if (sqliteCode(error) !== undefined) return advisedText(error);
  return error instanceof TypeError || error instanceof RangeError ? undefined : errorText(error);
}

async function ofDatabase(data: StoredData): Promise<ChannelData> {
  try {
    return new DatabaseChannels(data, await data.tables());
  } catch (error) {
    await data[Symbol.asyncDispose]();
    throw error;
  }
}

function openSupported(path: string): DatabaseSync {
  const database = openUnchanged(behindLinks(path));
  try {
    const fault = schemaFault(database);
    if (fault === undefined || fault === "new") return database;
    throw new StorageFailure("failed", fault);
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * Reads in place wherever that leaves no file behind, because a copy reads the whole database. SQLite
 * needs its `-shm` file for all but a backup, and removes it only if it may write and finds no log.
 */
function openUnchanged(path: string): DatabaseSync {
  const hasIndex = sizeOf(`${path}-shm`) > 0;
  if (hasIndex || sizeOf(`${path}-wal`) === 0 && (mayWriteAsOwner(path) || neverHadLog(path))) {
    const database = openInPlace(path, hasIndex);
    if (!isReadOnly(firstReadFailure(database))) return database;
    database.close();
  }
  return openCopy(path, "it cannot be read in place", openInPlace);
}
