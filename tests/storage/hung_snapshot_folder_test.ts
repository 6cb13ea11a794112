/** Opening a named pipe that nobody reads hangs, as any call on a dead mount does. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { FileDirectory } from "../../src/storage/snapshot/files/directory.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { within } from "../support/wait.ts";

Deno.test("M33 any number of hanging snapshot files leaves threads for another folder", async () => {
  const { directory } = temporaryPlace();
  execFileSync("mkfifo", [`${directory}/pipe`]);
  const [dead, well] = [new FileDirectory(directory), new FileDirectory(directory)];
  const hanging = Array.from({ length: 128 }, () => dead.create("pipe"));
  try {
    await within(
      "the other files",
      Promise.all(["a", "b", "c"].map(async (name) => {
        const file = await well.create(`${name}.tmp`);
        await file.write(Uint8Array.of(1));
        await file.sync();
        file.close();
        await well.rename(`${name}.tmp`, name);
      })),
    );
    assert.deepEqual((await well.list()).toSorted(), ["a", "b", "c"]);
  } finally {
    using _reader = Deno.openSync(`${directory}/pipe`, { read: true, write: true });
    for (const file of await Promise.all(hanging)) file.close();
    Deno.removeSync(directory, { recursive: true });
  }
});
