/** The deletion of many rows, as every database has to do it. */
import assert from "node:assert/strict";
import { EVERY_ROW, removeChosen } from "../../src/ingest/maintenance/removal.ts";
import type { Provider } from "../../src/storage/contract.ts";
import type { IngestScan, IngestStore } from "../../src/storage/contract/ingest.ts";
import { rowOf, submit, WITH_COLUMNS } from "../storage/sqlite/support/ingest.ts";

const ROWS = 24_000;

/** @param provider has the table `WITH_COLUMNS` */
export async function assertRemovesInPieces(provider: Provider): Promise<void> {
  const store = provider.ingest();
  // All rows are of one moment, as after a burst, and a scan has to count its way through them.
  const add = async (count: number, topic: string, payload: string) =>
    assert.ifError(
      await submit(
        provider,
        ...Array.from(
          { length: count },
          () => rowOf(provider, payload, { topic, at: 1_767_225_600_000 }),
        ),
      ),
    );
  await add(ROWS, "t/gone", '{"unit":"C"}');
  await add(3, "t/gone", "{}");
  await add(4, "t/kept", '{"unit":"C"}');
  const all = { ...EVERY_ROW, table: WITH_COLUMNS.name, time: "_received_at", columns: [] };
  const choice = { ...EVERY_ROW, filter: "+/gone", among: new Map([["unit", ["C"]]]) };
  const count = async (scan: IngestScan) => (await Array.fromAsync(store.scan(scan))).flat().length;
  assert.equal(await count({ ...all, except: choice }), 7);

  let [piece, late] = [new Set<number>(), 0];
  const watched: Pick<IngestStore, "scan" | "remove"> = {
    async *scan(scan) {
      for await (const rows of store.scan(scan)) {
        piece = new Set(rows.map(([id]) => id));
        assert.ok(piece.size < ROWS / 2);
        yield rows;
      }
    },
    async remove(table, ids) {
      assert.ok(ids.every((id) => piece.has(id)), "ids of earlier pieces were held");
      await add(1, "t/gone", '{"unit":"C"}');
      late++;
      return store.remove(table, ids);
    },
  };
  assert.equal(await removeChosen(watched as IngestStore, { ...all, ...choice }), ROWS);
  assert.deepEqual([await count({ ...all, ...choice }), await count(all)], [late, late + 7]);
}
