/** Results and response bodies that move to a temporary file. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { decodeBlock, encodeBlock } from "../../src/ingest/queries/block_text.ts";
import {
  Aggregates,
  type Collector,
  EveryRow,
  NewestRows,
} from "../../src/ingest/queries/collectors.ts";
import { SortedRuns } from "../../src/ingest/queries/sorted_runs.ts";
import { Spool } from "../../src/listeners/http/spool.ts";
import { TemporaryFileFailure } from "../../src/platform/temporary_file.ts";
import type { Cell, ScannedRow } from "../../src/storage/contract/ingest.ts";

const readings = fc.array(
  fc.record({
    group: fc.constantFrom<Cell>(null, -1, 2.5, "", "a", "q\ud800"),
    id: fc.nat(1_000),
    time: fc.nat(8),
    value: fc.constantFrom<Cell>(null, 1, 2, 3, Infinity),
    endsRun: fc.nat(6).map((n) => n === 0),
  }),
  { size: "medium" },
).map((all) => all.map((each, i) => ({ ...each, id: each.id * 1_000 + i })));

async function assertSameAsInMemory<T, C extends Collector<T>>(
  kind: new (charge: () => void) => C,
  add: (collector: C, group: Cell[], row: ScannedRow) => void,
): Promise<void> {
  const property = fc.asyncProperty(
    readings,
    fc.integer({ min: 1, max: 4 }),
    async (all, block) => {
      const [whole, part] = [new kind(() => {}), new kind(() => {})];
      using runs = new SortedRuns<T>(undefined);
      for (const { group, id, time, value, endsRun } of all) {
        for (const collector of [whole, part]) add(collector, [group], [id, time, group, value]);
        if (endsRun) await runs.add(part.take(), block);
      }
      await runs.add(part.take(), block);
      assert.deepEqual((await Array.fromAsync(runs.merged(part.combine))).flat(), [
        ...whole.take(),
      ]);
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 25 });
}

Deno.test("a result that is merged from a file equals the result in memory", async () => {
  await assertSameAsInMemory(EveryRow, (rows, group, row) => rows.add(group, row));
  await assertSameAsInMemory(NewestRows, (rows, group, row) => rows.add(group, row[0] % 2, row));
  await assertSameAsInMemory(
    Aggregates,
    ({ tally }, group, [id, at, , value]) => tally.addRow(group, at - at % 3, id, at, [value]),
  );
});

Deno.test("a temporary file keeps the values that JSON cannot express", () => {
  const sparse = Object.assign(new Array(3), { 1: [-0, "\ufeff\0\ud800", '{"$":"hole"}'] });
  const block = [sparse, [undefined, null, { sum: NaN, min: -Infinity, firstId: undefined }]];
  assert.deepEqual(decodeBlock(encodeBlock(block)), block);
});

Deno.test("unread answers take a limited amount of memory, and arrive whole", async () => {
  const spool = new Spool(undefined);
  const pieces = Array.from({ length: 12 }, (_, i) => new Uint8Array(1024 ** 2).fill(i));
  const bodies = [];
  for (let i = 0; i < 4; i++) bodies.push(await spool.store("t", pieces));
  assert.equal(spool.bytes, 32 * 1024 ** 2);
  assert.ok(Buffer.concat(await Array.fromAsync(bodies[2].pieces)).equals(Buffer.concat(pieces)));
  for (const body of bodies) body.close();
  assert.equal(spool.bytes, 0);

  const withoutFolder = new Spool("/no/such/folder");
  await assert.rejects(
    withoutFolder.store("t", [...pieces, ...pieces, ...pieces]),
    TemporaryFileFailure,
  );
  assert.equal(withoutFolder.bytes, 0);
});
