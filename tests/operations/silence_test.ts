import assert from "node:assert/strict";
import { isSilence } from "../../src/operations/topics/measurements.ts";

const HOUR = 3_600_000;

Deno.test("a device is silent after five of its usual pauses, in which a burst counts once", () => {
  const hours = Array.from({ length: 6 }, (_, i) => Date.UTC(2026, 0) + i * HOUR);
  const bursts = hours.flatMap((at) => Array.from({ length: 20 }, (_, i) => at + i));
  for (const times of [hours, bursts]) {
    assert.equal(isSilence(4 * HOUR, times), false);
    assert.equal(isSilence(6 * HOUR, times), true);
  }
});
