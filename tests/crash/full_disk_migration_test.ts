/** Migrations onto a disk that has room for some of the channels only. */
import assert from "node:assert/strict";
import { appendRow, message, publish, testProvider } from "../storage/sqlite/support/provider.ts";
import { outcomeOf } from "../support/in_process.ts";
import { typed } from "../support/shell_broker.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { inDirectory } from "../support/test_folder.ts";

/** Makes `source.db` and `snapshots`. Their large channel comes between two small ones. */
async function makeSources(path: string): Promise<void> {
  const sizes = Object.entries({ a: 10, b: 3_000_000, c: 10 });
  const { provider, stop } = testProvider(`${path}/source.db`);
  await provider.open(sizes.map(([channel]) => ({ channel, kind: "append" })));
  for (const [channel, size] of sizes) {
    await publish(provider, appendRow(provider.append(channel), message("t", "x".repeat(size))));
  }
  await stop();
  const made = await outcomeOf(["--sqlite-to-snapshots", `${path}/source.db`, `${path}/snapshots`]);
  assert.equal(made.code, 0, made.stderr);
}

for (
  const [flag, source] of [
    ["--snapshots-to-sqlite", "snapshots"],
    ["--sqlite-to-snapshots", "source.db"],
  ]
) {
  Deno.test(`Z1 ${flag} leaves nothing on a full disk, and can be run again`, () =>
    inDirectory(async (path) => {
      await makeSources(path);
      await using disk = await SmallDisk.mount("2m");
      const onDisk = (words: string[]) => typed(words.join(" "), { cwd: path });
      const migrate = () =>
        onDisk([...disk.command(), flag, `${path}/${source}`, `${disk.path}/new`]);

      const failed = await migrate();
      assert.equal(failed.code, 1);
      assert.equal((await onDisk([...disk.command("ls"), "-A", disk.path])).output, "");
      assert.match(failed.output, /(disk is full|No space left).*; nothing is moved/);

      disk.resize("16m");
      const repeated = await migrate();
      assert.equal(repeated.code, 0, repeated.output);
      assert.match(repeated.output, /moved 3 files of channels/);
    }));
}
