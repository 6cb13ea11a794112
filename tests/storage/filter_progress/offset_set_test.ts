import assert from "node:assert/strict";
import * as fc from "fast-check";
import { inRanges, unite } from "../../../src/storage/logs/offset_ranges.ts";
import { OffsetSet } from "../../../src/storage/logs/offset_set.ts";

Deno.test("a set of offsets that changes in place equals the union of its ranges", async () => {
  const range = fc.tuple(fc.nat(40), fc.nat(4)).map(([from, more]) => [from, from + 1 + more]);
  const property = fc.property(fc.array(range), fc.nat(45), (ranges, offset) => {
    const set = new OffsetSet();
    for (const [from, to] of ranges) set.add(from, to);
    const united = unite(ranges, []);
    assert.deepEqual(set.ranges, united);
    assert.equal(set.has(offset), inRanges(united, offset));
    set.forgetBelow(offset);
    assert.deepEqual(set.ranges, united.filter(([, to]) => to > offset));
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});
