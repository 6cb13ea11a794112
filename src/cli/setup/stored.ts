/** Tells a broker that has only been started from one that has been used. */
import { existsSync } from "node:fs";
import { tablesHaveUserData } from "../../storage/migrate/steps/user_data.ts";
import { SqliteStoredData } from "../../storage/sqlite/stored_data.ts";

/** A start, mkfs or a `--from` that was cut off makes these files. Any other file counts as data. */
const OWN_FILE =
  /^(saguin\.db(-wal|-shm|\.lock.*|\.disk-reserve|\.wipe-due)?|lost\+found|\.checked-copy|failed-move-\w+)$/;

/** @throws if the database in the folder cannot be read */
export async function holdsData(folder: string): Promise<boolean> {
  if (!existsSync(folder)) return false;
  // A link may lead to a disk that is not mounted.
  const entries = [...Deno.readDirSync(folder)];
  if (entries.some(({ name, isSymlink }) => isSymlink || !OWN_FILE.test(name))) return true;
  await using data = new SqliteStoredData({ filePath: `${folder}/saguin.db` });
  return await tablesHaveUserData(await data.tables(), (sql) => data.select(sql));
}
