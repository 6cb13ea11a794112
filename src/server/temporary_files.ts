import { dirname } from "node:path/posix";
import { providersInUse } from "../config/providers_in_use.ts";
import type { Configuration } from "../config/configuration.ts";
import { setDataFolder, systemFolder, temporaryFolder } from "../platform/temporary_folder.ts";
import { ifReachable } from "./places.ts";
import { openInMemory } from "../storage/sqlite/file/open_database.ts";

/**
 * Says where temporary files go if the system has no folder for them, or a relative one. Call it
 * before storage opens.
 */
export function placeTemporaryFiles(configuration: Configuration, dataFolder: string): void {
  const sqlite = [...providersInUse(configuration)]
    .map((name) => configuration.storage.providers.get(name)!)
    .find((provider) => provider.type === "sqlite");
  const folder = sqlite === undefined ? dataFolder : dirname(sqlite.filePath);
  setDataFolder(folder);
  const system = ifReachable(systemFolder);
  if (sqlite === undefined || system?.wasRelative === false) return;
  const chosen = temporaryFolder();
  // SQLite would try the working directory. The pragma holds for all connections of the process.
  const database = openInMemory();
  try {
    database.exec(`PRAGMA temp_store_directory = '${chosen.replaceAll("'", "''")}'`);
  } catch {
    // The folder cannot be written either, which opening the database reports with its cause.
  } finally {
    database.close();
  }
}
