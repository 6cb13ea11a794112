/** Backs up each database before an upgrade. The copies lie apart, so no rotation deletes them. */
import { existsSync } from "node:fs";
import { dirname } from "node:path/posix";
import type { Configuration } from "../../config/configuration.ts";
import { providersInUse } from "../../config/providers_in_use.ts";
import { measureDiskSync } from "../../platform/free_space.ts";
import { fileTime } from "../../storage/backup/names.ts";
import { sizeOf } from "../../storage/sqlite/workers/connection/connection.ts";
import type { Dependencies } from "../main.ts";
import { backupCommand } from "../storage/backup.ts";

/** The running broker may need room on the same disk meanwhile. */
const SPARE_BYTES = 32 * 1024 * 1024;

export async function backUpForUpgrade(
  configuration: Configuration,
  on: Dependencies,
): Promise<boolean> {
  const providers = [...providersInUse(configuration)]
    .map((name) => configuration.storage.providers.get(name)!);
  const other = providers.find((it) =>
    it.type === "memory" ? it.snapshotDir : it.type !== "sqlite"
  );
  if (other !== undefined) {
    throw new Error(
      `provider ${other.name} is of type ${other.type}, and the setup backs up only SQLite; ` +
        "upgrade by hand, as reference/by-hand.md of the manual says",
    );
  }
  for (const { name, filePath, backupDir } of providers.filter((it) => it.type === "sqlite")) {
    if (sizeOf(filePath) === 0) continue;
    const parent = backupDir !== undefined && existsSync(backupDir) ? backupDir : dirname(filePath);
    const { available } = measureDiskSync(parent);
    if (available < sizeOf(filePath) + sizeOf(`${filePath}-wal`) + SPARE_BYTES) {
      throw new Error(`${parent} has too little room for a copy of ${filePath}`);
    }
    const folder = `${parent}/before-upgrade`;
    Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
    const to = `${folder}/${encodeURIComponent(name)}-${fileTime(Date.now())}.db`;
    if (await backupCommand({ kind: "backup", from: filePath, to }, on) !== 0) return false;
    on.stdout(`backup ${to}\ndatabase ${filePath}\n`);
  }
  return true;
}
