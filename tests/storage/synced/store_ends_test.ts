import assert from "node:assert/strict";
import { StoreEnds } from "../../../src/storage/database/stores/store_ends.ts";

Deno.test("commits on a disk whose flushes fail take no more memory, and count once it works", () => {
  const waits: (() => void)[] = [];
  const flushes = { failing: true, afterNext: (then: () => void) => void waits.push(then) };
  const ends = new StoreEnds(1, flushes);
  for (let next = 2; next <= 100; next++) ends.committed(next);
  assert.deepEqual([waits.length, ends.end], [1, 1]);
  flushes.failing = false;
  while (waits.length > 0) waits.shift()!();
  assert.equal(ends.end, 100);
});
