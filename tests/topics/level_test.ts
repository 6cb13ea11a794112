import assert from "node:assert/strict";
import * as fc from "fast-check";
import { topicLevel } from "../../src/topics/level.ts";

Deno.test("a topic's level is the text between its slashes, and null beyond the last", async () => {
  const levels = fc.array(fc.constantFrom("", "a", "bc", "ü"), { minLength: 1, maxLength: 5 });
  const property = fc.property(levels, fc.integer({ min: 1, max: 7 }), (levels, level) => {
    assert.equal(topicLevel(levels.join("/"), level), levels[level - 1] ?? null);
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});
