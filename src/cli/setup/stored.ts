/** Tells a broker that has only been started from one that has been used. */
import { existsSync } from "node:fs";
import { quoted } from "../../config/ingest/names.ts";
import { SqliteStoredData } from "../../storage/sqlite/stored_data.ts";

/** A start, mkfs or a killed check of `--from` makes these files. Any other file counts as data. */
const OWN_FILE = /^(saguin\.db(-wal|-shm|\.lock.*|\.disk-reserve)?|lost\+found|\.checked-copy)$/;
const OWN_TABLE = /^(meta|channels|saguin_parts|sqlite_.*)$/;
/** The notes that a broker writes without any client. */
const OWN_NOTES = ["operations", "limits", "alerts", "bridges", "stop-marks", "undated"].map((
  name,
) => `'$saguin/${name}'`);

/** @throws if the database in the folder cannot be read */
export async function holdsData(folder: string): Promise<boolean> {
  if (!existsSync(folder)) return false;
  if ([...Deno.readDirSync(folder)].some(({ name }) => !OWN_FILE.test(name))) return true;
  await using data = new SqliteStoredData({ filePath: `${folder}/saguin.db` });
  for (const table of await data.tables()) {
    if (OWN_TABLE.test(table)) continue;
    const where = table === "latest_values"
      ? `WHERE channel NOT IN (${OWN_NOTES}) AND topic NOT GLOB '$SYS/*'`
      : "";
    const rows = await data.select(`SELECT 1 FROM ${quoted(table)} ${where} LIMIT 1`);
    if (rows.length > 0) return true;
  }
  return false;
}
