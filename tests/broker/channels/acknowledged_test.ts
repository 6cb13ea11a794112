import assert from "node:assert/strict";
import {
  Acknowledged,
  type ReaderPosition,
} from "../../../src/broker/channels/append/acknowledged.ts";
import { rangesText, readRanges } from "../../../src/storage/sessions/acknowledged_ranges.ts";
import { seeded } from "../../support/random.ts";

const END = 60;

for (const most of [3, Infinity]) {
  Deno.test(`D8.19 over many runs no open record is stepped over, and none that is done comes again within the bound (${most})`, () => {
    const random = seeded(`acknowledged ${most}`);
    for (let round = 0; round < 300; round++) {
      const done = new Set<number>();
      let stored: ReaderPosition = { offset: 1 };
      while (stored.offset < END) {
        const acknowledged: Acknowledged = new Acknowledged(stored);
        const open: number[] = [];
        let next = stored.offset;
        for (let left = random.below(30); left > 0; left--) {
          next = acknowledged.skip(next);
          if (next === END) break;
          assert.ok(most < Infinity || !done.has(next), `${next} comes again`);
          if (random.chance(0.5)) open.push(next);
          else {
            done.add(next);
            acknowledged.note(next);
          }
          next++;
        }
        const { offset, acknowledgedRanges } = acknowledged.position(open, next, most);
        assert.ok((acknowledgedRanges?.length ?? 0) <= 2 * most);
        stored = { offset, ...readRanges(rangesText(acknowledgedRanges)) };
      }
      assert.equal(done.size, END - 1);
    }
  });
}
