/** Backs up each database before an upgrade. The copies lie apart, so no rotation deletes them. */
import { existsSync } from "node:fs";
import { dirname } from "node:path/posix";
import type {
  Configuration,
  ProviderConfiguration,
  SqliteProviderConfiguration,
} from "../../config/configuration.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import { measureDiskSync } from "../../platform/free_space.ts";
import { fileTime } from "../../storage/backup/names.ts";
import { openToInspect, sizeOf } from "../../storage/sqlite/workers/connection/connection.ts";
import { SCHEMA_VERSION, schemaVersion } from "../../storage/sqlite/workers/schema/schema.ts";
import type { Dependencies } from "../main.ts";
import { backupCommand } from "../storage/backup.ts";

/** The running broker may need room on the same disk meanwhile. */
const SPARE_BYTES = 32 * 1024 * 1024;

export async function backUpForUpgrade(
  configuration: Configuration,
  on: Dependencies,
): Promise<boolean> {
  const other = storingProviders(configuration).find((it) => it.type !== "sqlite");
  if (other !== undefined) {
    throw new Error(
      `provider ${other.name} is of type ${other.type}, and the setup backs up only SQLite; ` +
        "upgrade by hand, as reference/by-hand.md of the manual says",
    );
  }
  return await backUpSqlite(configuration, on);
}

/** The owner has said that the other providers have a backup. */
export async function backUpSqlite(
  configuration: Configuration,
  on: Dependencies,
): Promise<boolean> {
  for (const provider of storingProviders(configuration).filter((it) => it.type === "sqlite")) {
    if (sizeOf(provider.filePath) > 0 && !await backUp(provider, 1, on)) return false;
  }
  return true;
}

/**
 * The Debian package may be upgraded while nobody watches, and then nobody deletes its copies. So it
 * copies only a database whose schema the start will upgrade, and leaves half of the free room.
 */
export async function backUpForPackage(
  configuration: Configuration,
  on: Dependencies,
): Promise<boolean> {
  for (const provider of storingProviders(configuration).filter((it) => it.type === "sqlite")) {
    if (isOutdated(provider.filePath) && !await backUp(provider, 2, on)) return false;
  }
  return true;
}

function storingProviders(configuration: Configuration): ProviderConfiguration[] {
  return [...providersInUse(configuration)]
    .map((name) => configuration.storage.providers.get(name)!)
    .filter((it) => it.type !== "memory" || it.snapshotDir);
}

function isOutdated(filePath: string): boolean {
  if (sizeOf(filePath) === 0) return false;
  using database = openToInspect(filePath);
  return schemaVersion(database) < SCHEMA_VERSION;
}

/** @param copies how many copies must fit on the disk */
async function backUp(
  { name, filePath, backupDir }: SqliteProviderConfiguration,
  copies: number,
  on: Dependencies,
): Promise<boolean> {
  const parent = backupDir !== undefined && existsSync(backupDir) ? backupDir : dirname(filePath);
  const { available } = measureDiskSync(parent);
  if (available < copies * (sizeOf(filePath) + sizeOf(`${filePath}-wal`)) + SPARE_BYTES) {
    throw new Error(`${parent} has too little room for a copy of ${filePath}`);
  }
  const folder = `${parent}/before-upgrade`;
  Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
  const to = `${folder}/${encodeURIComponent(name)}-${fileTime(Date.now())}.db`;
  if (await backupCommand({ kind: "backup", from: filePath, to }, on) !== 0) return false;
  on.stdout(`backup ${to}\ndatabase ${filePath}\n`);
  return true;
}
