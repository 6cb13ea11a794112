import assert from "node:assert/strict";
import { parseRfc3339 } from "../../src/platform/time/rfc3339.ts";

Deno.test("a moment of RFC 3339 keeps its nanoseconds, and loses the digits beyond", () => {
  assert.equal(parseRfc3339("1970-01-01t00:00:01.1234567899z"), 1_123_456_789n);
  assert.equal(parseRfc3339("1970-01-01T00:00:00.5+23:59"), -86_339_500_000_000n);
});

Deno.test("a moment that does not exist, and other forms of ISO 8601, are refused", () => {
  const days = ["2025-02-29T00:00:00Z", "2016-12-31T23:59:60Z", "20250101T000000Z"];
  const times = ["24:00:00Z", "00:00Z", "00:00:00", "00:00:00+24:00", "00:00:00Z[UTC]"];
  for (const text of [...days, ...times.map((time) => `2025-01-01T${time}`)]) {
    assert.equal(parseRfc3339(text), undefined, text);
  }
});
