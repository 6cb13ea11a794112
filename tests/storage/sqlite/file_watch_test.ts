import assert from "node:assert/strict";
import { HeapTimers } from "../../../src/platform/time/timers.ts";
import { FileWatch } from "../../../src/storage/sqlite/loop/file_watch.ts";
import { RecordingLog } from "../../support/recording_log.ts";
import { inTempDir } from "./support/provider.ts";

Deno.test("a database that goes with its log in the middle of a look is the file that is named", () =>
  inTempDir((filePath) => {
    const files = [filePath, `${filePath}-wal`];
    for (const file of files) Deno.writeTextFileSync(file, "");
    const timers = new HeapTimers({ monotonic: () => 0, wall: () => 0n }, assert.ifError);
    const log = new RecordingLog();
    const watch = new FileWatch({ provider: "plant", filePath, timers, log, changed() {} });
    const { statSync } = Deno;
    Deno.statSync = (path) => {
      const answer = statSync(path);
      Deno.statSync = statSync;
      for (const file of files) Deno.removeSync(file);
      return answer;
    };
    const failure = watch.check();
    timers.stop();
    assert.equal(failure?.message, `storage ${filePath}: there is no file at ${filePath} any more`);
  }));
