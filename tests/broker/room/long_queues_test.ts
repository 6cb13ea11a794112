import assert from "node:assert/strict";
import { shortenQueues } from "../../../src/broker/room/long_queues.ts";

/** Returns the lengths that are left of queues whose usual size holds 1,024 messages. */
function shortened(lengths: number[], extraPlaces: number): number[] {
  const queues = lengths.map((length) => ({
    length,
    measure: () => 20 * length,
    get bytes() {
      return 1_024 * this.length;
    },
    dropOldest() {
      this.length--;
    },
  }));
  shortenQueues(queues, 32 * 20 * extraPlaces);
  return queues.map(({ length }) => length);
}

Deno.test("a shortage of memory cuts the longest queues first, and none below 1 MiB", () => {
  const lengths = [9_000, 10, 2_048, 7_000];
  assert.deepEqual(shortened(lengths, 20_000), lengths);
  assert.deepEqual(shortened(lengths, 7 * 1_024), [4_096, 10, 2_048, 4_096]);
  assert.deepEqual(shortened(lengths, 0), [1_024, 10, 1_024, 1_024]);
});
