/** Which minima and maxima of a rollup's buckets count as readings of a counter. */
import assert from "node:assert/strict";
import { trustedReadings } from "../../../src/ingest/queries/counters/rollup_extremes.ts";

/** A value with `!` is an extreme. */
function trusted(values: string): string {
  const readings = values.split(" ").map((text, place) => ({
    place,
    at: place,
    since: place,
    zeros: 0,
    value: parseFloat(text),
    isExtreme: text.endsWith("!"),
  }));
  return trustedReadings(readings, "increase").map(({ value }) => value).join(" ");
}

Deno.test("an extreme counts only if it lies between its neighbours", () => {
  assert.equal(trusted("100 101 102! 103"), "100 101 102 103");
  assert.equal(trusted("100 101 7! 103"), "100 101 103");
  assert.equal(trusted("100 101 65535! 103"), "100 101 103");
});

Deno.test("an extreme that ends the readings counts up to twice the reading before it", () => {
  assert.equal(trusted("100 101 202!"), "100 101 202");
  assert.equal(trusted("100 101 203!"), "100 101");
});

Deno.test("all extremes count if they are most of the readings", () => {
  assert.equal(trusted("12! 3! 9!"), "12 3 9");
});
