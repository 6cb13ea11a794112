import assert from "node:assert/strict";
import { UnixSocket } from "../../src/listeners/unix_socket.ts";

Deno.test("a socket's lock file that was replaced while it was being taken is not believed", () => {
  const directory = Deno.makeTempDirSync();
  const { tryLockSync } = Deno.FsFile.prototype;
  Deno.FsFile.prototype.tryLockSync = function (exclusive) {
    Deno.removeSync(`${directory}/s.lock`);
    Deno.writeTextFileSync(`${directory}/s.lock`, "");
    return tryLockSync.call(this, exclusive);
  };
  try {
    assert.throws(() => UnixSocket.bind(`${directory}/s`, 0o600), /was replaced/);
  } finally {
    Deno.FsFile.prototype.tryLockSync = tryLockSync;
    Deno.removeSync(directory, { recursive: true });
  }
});
