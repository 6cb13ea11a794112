/** The second try of a failed read must really read again. */
import assert from "node:assert/strict";
import type { StatementSync } from "node:sqlite";
import { keepDamagedLog, KEPT_LOG } from "../../src/storage/damage/salvage/damaged_file.ts";
import { BLOCK_BYTES, BlockFile, UnreadableBlock } from "../../src/storage/damage/files/blocks.ts";
import type { Unpacker } from "../../src/storage/database/requests/packing.ts";
import { onFirstDamage, unlessDamaged } from "../../src/storage/sqlite/errors/damage.ts";
import { SQLITE_CORRUPT } from "../../src/storage/sqlite/errors/result_codes.ts";
import { ValueRanges } from "../../src/storage/sqlite/workers/reads/value_ranges.ts";

Deno.test("S365 damage that only the index of latest values meets is reported", () => {
  const malformed = "database disk image is malformed";
  const get = () => {
    throw Object.assign(new Error(malformed), { errcode: SQLITE_CORRUPT });
  };
  const ranges = new ValueRanges("state", { get } as unknown as StatementSync);
  for (let n = 1; n <= 1000; n++) ranges.set({ topic: `state/${n}` } as Unpacker, n, true);
  const reports: string[] = [];
  onFirstDamage((error) => reports.push(error));
  unlessDamaged(() => ranges.settle(1000), () => {});
  assert.deepEqual(reports, [malformed]);
});

Deno.test("S341 the kept log has zeros only for a block that still fails after a pause", async () => {
  const folder = Deno.makeTempDirSync();
  const log = new Uint8Array(3 * BLOCK_BYTES).fill(7);
  Deno.writeFileSync(`${folder}/db-wal`, log);
  let badBytes = 2 * BLOCK_BYTES;
  const { read } = BlockFile.prototype;
  BlockFile.prototype.read = function (at, bytes) {
    if (at < badBytes) throw new UnreadableBlock(this.path, at, "EIO");
    read.call(this, at, bytes);
    return bytes;
  };
  try {
    const kept = keepDamagedLog(`${folder}/db`);
    badBytes = BLOCK_BYTES;
    await kept;
    assert.deepEqual(Deno.readFileSync(`${folder}/db${KEPT_LOG}`), log.fill(0, 0, BLOCK_BYTES));
  } finally {
    BlockFile.prototype.read = read;
    Deno.removeSync(folder, { recursive: true });
  }
});
