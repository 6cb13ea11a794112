import assert from "node:assert/strict";
import { HeapTimers } from "../../../src/platform/time/timers.ts";
import { FileWatch } from "../../../src/storage/sqlite/loop/file_watch.ts";
import { RecordingLog } from "../../support/recording_log.ts";
import { inTempDir } from "./support/provider.ts";

/** A watch of `filePath` on a slow disk: `meanwhile` happens before its `nth` answer arrives. */
function watched(filePath: string, nth: number, meanwhile: (watch: FileWatch) => unknown) {
  for (const suffix of ["", "-wal"]) Deno.writeTextFileSync(filePath + suffix, "");
  const timers = new HeapTimers({ monotonic: () => 0, wall: () => 0n }, assert.ifError);
  const log = new RecordingLog();
  const watch = new FileWatch({ provider: "plant", filePath, timers, log, changed() {} });
  const { stat } = Deno;
  Deno.stat = async (path) => {
    const answer = await stat(path);
    if (--nth === 0) await meanwhile(watch);
    return answer;
  };
  return Object.assign(watch, {
    [Symbol.dispose]() {
      Deno.stat = stat;
      timers.stop();
    },
  });
}

function takeAway(filePath: string): void {
  for (const suffix of ["", "-wal"]) Deno.removeSync(filePath + suffix);
}

Deno.test("a database that goes with its log in the middle of a look is the file that is named", () =>
  inTempDir(async (file) => {
    using watch = watched(file, 1, () => takeAway(file));
    const failure = await watch.check();
    assert.equal(failure?.message, `storage ${file}: there is no file at ${file} any more`);
  }));

Deno.test("the late answer to an earlier look does not bring a missing database back", () =>
  inTempDir(async (file) => {
    using watch = watched(file, 2, (watch) => {
      takeAway(file);
      return watch.check();
    });
    assert.notEqual(await watch.check(), undefined);
    assert.ok(watch.missing);
  }));
