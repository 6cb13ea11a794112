import assert from "node:assert/strict";
import { Tail } from "../../src/broker/tail.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";

Deno.test("a cached record does not keep the read buffer of its publisher in memory", () => {
  const readBuffer = new Uint8Array(65_536).fill(7);
  const tail = new Tail();
  tail.push(1, { ...retainedText("a", ""), payload: readBuffer.subarray(10, 13) });
  const { payload } = tail.at(1)!.message;
  assert.equal(payload.buffer.byteLength, 3);
  assert.deepEqual(payload, Uint8Array.of(7, 7, 7));
});
