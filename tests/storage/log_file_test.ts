/** What a write-ahead log shows after a crash, and after damage. SQLite writes it and reads it back. */
import assert from "node:assert/strict";
import { warnOfDamagedLog } from "../../src/storage/damage/salvage/damaged_file.ts";
import { RecordingLog } from "../broker/rig.ts";
import { openDatabase } from "../support/database.ts";
import { inDirectory } from "../support/test_folder.ts";

const [HEADER, FRAME_HEADER, PAGE] = [32, 24, 512];

/** Returns a log of four commits, written over an older round, with the log before each commit. */
function written(path: string) {
  using database = openDatabase(path);
  database.exec(`PRAGMA page_size=${PAGE}; PRAGMA journal_mode=WAL; CREATE TABLE t (x)`);
  const insert = database.prepare("INSERT INTO t VALUES (?)");
  for (let n = 0; n < 12; n++) insert.run("old".repeat(300));
  database.exec("PRAGMA wal_checkpoint(RESTART)");
  const file = Deno.readFileSync(path);
  const commits = ["a", "b", "c", "d"].map((letter) => {
    insert.run(letter.repeat(900));
    const frames = new DataView(Deno.readFileSync(`${path}-shm`).buffer).getUint32(16, true);
    return { log: Deno.readFileSync(`${path}-wal`), end: HEADER + frames * (FRAME_HEADER + PAGE) };
  });
  return { file, commits };
}

function isReported(path: string, file: Uint8Array, log: Uint8Array): boolean {
  Deno.writeFileSync(path, file);
  Deno.writeFileSync(`${path}-wal`, log);
  Deno.writeFileSync(`${path}-shm`, new Uint8Array());
  return warnOfDamagedLog(path, "disk", new RecordingLog()) === "lost";
}

Deno.test("S341 a last commit that was cut off, or has a hole, is no loss", () =>
  inDirectory((directory) => {
    const { file, commits: [, , before, last] } = written(`${directory}/a.db`);
    for (let at = before.end; at < last.end; at += 67) {
      for (const end of [last.end, at + 100]) {
        const log = last.log.slice();
        log.set(before.log.subarray(at, end), at);
        assert.equal(isReported(`${directory}/b.db`, file, log), false, `${at} to ${end}`);
      }
    }
  }));

Deno.test("S341 a flipped bit anywhere before the last two commits is a loss", () =>
  inDirectory((directory) => {
    const { file, commits: [, second, third, last] } = written(`${directory}/a.db`);
    const everywhere = Array.from({ length: second.end >> 5 }, (_, n) => n << 5);
    for (const at of [...everywhere, third.end - 1]) {
      const log = last.log.with(at, last.log[at] ^ 4);
      assert.ok(isReported(`${directory}/b.db`, file, log), `${at}`);
    }
  }));
