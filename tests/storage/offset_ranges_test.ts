import assert from "node:assert/strict";
import * as fc from "fast-check";
import { inRanges, subtract, unite } from "../../src/storage/logs/offset_ranges.ts";

const END = 30;
const ranges = fc.array(fc.tuple(fc.nat(END), fc.oneof(fc.nat(END), fc.constant(Infinity))), {
  maxLength: 6,
});

Deno.test("a difference of ranges has exactly the offsets of the first that the second lacks", async () => {
  await fc.assert(
    fc.property(ranges, ranges, (a, b) => {
      const rest = subtract(a, b);
      assert.deepEqual(rest, unite(rest, []), "sorted, and neither empty nor touching");
      for (let at = 0; at <= END; at++) {
        assert.equal(inRanges(rest, at), inRanges(a, at) && !inRanges(b, at));
      }
    }),
    { seed: 1, numRuns: 2_000 },
  );
});
