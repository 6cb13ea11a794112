import assert from "node:assert/strict";
import * as fc from "fast-check";
import { unite } from "../../../src/storage/logs/offset_ranges.ts";
import {
  isGarbledProgress,
  progressText,
  withProgress,
} from "../../../src/storage/sessions/progress_text.ts";

const RUNS = { seed: 1, numRuns: 500 };

const record = (fields, requiredKeys = Object.keys(fields)) =>
  fc.record(fields, { requiredKeys, noNullPrototype: true });
const few = (item) => fc.array(item, { maxLength: 4 });
const offset = fc.integer({ min: 1, max: 2 ** 50 });
const offsets = fc.uniqueArray(offset).map((all) => all.toSorted((a, b) => a - b));
const filter = fc.string({ unit: "binary" });

const progress = record({
  beginnings: few(record({ offset, endsAt: fc.maxSafeNat() }, ["offset"])),
  starts: few(fc.tuple(filter, offset)),
  passed: few(record({
    filter,
    partitions: record({ count: fc.nat(), indices: few(fc.nat()) }),
    ranges: few(fc.tuple(offset, offset)).map((ranges) => unite(ranges, [])),
  }, ["filter", "ranges"])),
  unacknowledged: offsets,
  acknowledged: offsets,
  reached: offset,
}, []);

const position = record({
  offset,
  lastSeen: fc.bigInt(0n, 2n ** 63n - 1n),
  acknowledgedRanges: fc.tuple(offset, offset),
}, ["offset", "lastSeen"]);

Deno.test("any progress of filters reads as it was written", () => {
  fc.assert(
    fc.property(position, progress, (plain, filterProgress) => {
      const whole = { ...plain, filterProgress };
      assert.deepEqual(withProgress(plain, progressText(whole)), whole);
    }),
    RUNS,
  );
});

Deno.test("a text with a flipped bit or a lost end is garbled, and reads as empty", () => {
  fc.assert(
    fc.property(position, progress, fc.nat(), fc.nat(7), (plain, filterProgress, place, bit) => {
      const bytes = new TextEncoder().encode(progressText({ ...plain, filterProgress }));
      const at = place % bytes.length;
      for (const damaged of [bytes.with(at, bytes[at] ^ 1 << bit), bytes.subarray(0, at || 1)]) {
        const text = new TextDecoder().decode(damaged);
        assert.ok(isGarbledProgress(text), text);
        assert.deepEqual(withProgress(plain, text).filterProgress, {});
      }
    }),
    RUNS,
  );
});

Deno.test("the text of one beginning is short, and a close offset takes two bytes", () => {
  const offset = 1_000_000;
  const textOf = (filterProgress) =>
    progressText({ offset, lastSeen: 18n * 10n ** 17n, filterProgress });
  assert.ok(textOf({ beginnings: [{ offset, endsAt: 18e11 }] }).length <= 64);
  const acknowledged = Array.from({ length: 500 }, (_, i) => offset + 3 * i);
  assert.ok(textOf({ acknowledged }).length < 1_100);
});
