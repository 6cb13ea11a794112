import { isFull } from "../connection/connection.ts";
import { ReserveFile } from "./reserve_file.ts";

/**
 * Runs a transaction of the start, and repeats it with more of the reserve while the disk is full. It
 * needs all its space at once, so the log claims each part before another program can. The caller must keep
 * the database open, because closing it deletes the log.
 */
export function withRoomInLog<T>(filePath: string, transaction: () => T): T {
  const reserve = new ReserveFile(filePath);
  for (;;) {
    try {
      return transaction();
    } catch (error) {
      const held = reserve.bytes;
      if (!isFull(error) || !reserve.release()) throw error;
      claim(`${filePath}-wal`, held - reserve.bytes);
    }
  }
}

/** SQLite ignores what follows the last frame of a log, and holds no lock on that file. */
function claim(logPath: string, bytes: number): void {
  try {
    Deno.writeFileSync(logPath, new Uint8Array(bytes), { append: true, create: false });
  } catch (error) {
    // The other program was faster, and the next attempt releases more.
    if (!["ENOSPC", "EDQUOT"].includes(Object(error).code)) throw error;
  }
}
