import assert from "node:assert/strict";
import { shortenQueues } from "../../../src/broker/room/long_queues.ts";

/**
 * Returns the lengths that are left of queues whose usual size holds 1,024 messages.
 * Places beyond 10,000 take more memory, as those of a burst do.
 */
function shortened(lengths: number[], extraPlaces: number, more = {}): number[] {
  const queues = lengths.map((length) => ({
    length,
    measure() {
      return 20 * this.length + 1_000 * Math.max(0, this.length - 10_000);
    },
    get bytes() {
      return 1_024 * this.length;
    },
    dropOldest() {
      this.length--;
    },
  }));
  shortenQueues(queues, {
    limit: 32 * 20 * extraPlaces,
    wanted: Infinity,
    largestOther: 0,
    ...more,
  });
  return queues.map(({ length }) => length);
}

Deno.test("a shortage of memory cuts the longest queues first, and none below 1 MiB", () => {
  const lengths = [9_000, 10, 2_048, 7_000];
  assert.deepEqual(shortened(lengths, 20_000), lengths);
  assert.deepEqual(shortened(lengths, 7 * 1_024), [4_096, 10, 2_048, 4_096]);
  assert.deepEqual(shortened(lengths, 0), [1_024, 10, 1_024, 1_024]);
});

Deno.test("queues lose no more than is wanted, and nothing if something else holds more", () => {
  assert.deepEqual(shortened([9_000, 2_048], 0, { wanted: 20 * 1_000 }), [8_000, 2_048]);
  assert.ok(shortened([11_000], 0, { wanted: 500_000 })[0] > 10_000);
  assert.deepEqual(shortened([9_000, 2_048], 0, { largestOther: 20 * 9_000 }), [9_000, 2_048]);
});

Deno.test("a queue whose places are shared is not emptied for the little memory that they take", () => {
  const queue = {
    length: 64_000,
    bytes: 2 ** 24,
    measure: () => queue.length,
    dropOldest: () => queue.length--,
  };
  assert.equal(shortenQueues([queue], { limit: 0, wanted: 20_000, largestOther: 0 }), 1_000);
});
