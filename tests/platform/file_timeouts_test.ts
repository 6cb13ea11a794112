/** The time that named files get to answer, on a disk and a clock that the test moves. */
import assert from "node:assert/strict";
import { awaitFiles } from "../../src/platform/file_timeouts.ts";
import { ManualTime } from "../broker/rig.ts";

/** Asks at once for files that take so many seconds. Returns when each was given up, or "read". */
async function outcomes(...seconds: number[]) {
  const time = new ManualTime();
  const { stat } = Deno;
  Deno.stat = (path) =>
    new Promise((_, reject) => time.after(1_000 * seconds[path.split("/").at(-1)], reject));
  try {
    const all = seconds.map((_, at) =>
      awaitFiles([`/slow/${at}`], time).then(() => "read", () => time.monotonic() / 1_000)
    );
    for (let second = 0; second < 40; second++) await time.pass(1_000);
    return await Promise.all(all);
  } finally {
    Deno.stat = stat;
  }
}

Deno.test("a file that waits its turn behind slow ones is not taken for hung", async () => {
  assert.deepEqual(await outcomes(...Array(20).fill(6)), Array(20).fill("read"));
});

Deno.test("a hung file is given up after ten seconds, although others answer", async () => {
  assert.deepEqual(await outcomes(30, ...Array(9).fill(6)), [10, ...Array(9).fill("read")]);
});

Deno.test("a file is given up after ten seconds if hung ones take every thread", async () => {
  assert.deepEqual(await outcomes(30, 30, 30, 30, 1), Array(5).fill(10));
});
