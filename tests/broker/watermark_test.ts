import assert from "node:assert/strict";
import { EARLY_REPORTS, Watermark } from "../../src/broker/broadcast/watermark.ts";

Deno.test("a watermark gives up a missing offset, unless that still waits for its flush", () => {
  const mark = new Watermark(1);
  const last = 2 * EARLY_REPORTS;
  for (let offset = 2; offset < last; offset++) mark.report(offset, 1);
  assert.equal(mark.next, 1);
  mark.report(last, last);
  assert.equal(mark.next, last + 1);
});
