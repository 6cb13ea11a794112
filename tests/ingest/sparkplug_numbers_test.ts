import assert from "node:assert/strict";
import * as fc from "fast-check";
import { jsonText } from "../../src/ingest/payloads/json_text.ts";
import { decodePayload } from "../../src/ingest/payloads/sparkplug_schema.ts";

function varint(number: bigint): number[] {
  return number < 128n ? [Number(number)] : [Number(number % 128n) + 128, ...varint(number / 128n)];
}

Deno.test("a 64-bit number of Sparkplug keeps all its digits", () => {
  for (let bits = 1n; bits <= 64n; bits++) {
    for (const number of [2n ** bits - 1n, 2n ** (bits - 1n), 2n ** (bits - 1n) + 1n]) {
      assert.equal(decodePayload(Uint8Array.of(8, ...varint(number))).timestamp, `${number}`);
    }
  }
});

Deno.test("decoded keys and numbers are written as JSON.stringify writes them", async () => {
  const key = fc.oneof(fc.string(), fc.string({ unit: "binary" }), fc.constant("a\n"));
  await fc.assert(
    fc.property(key, fc.double(), (name, number) => {
      const expected = JSON.stringify({ [name]: number });
      assert.equal(jsonText({ [name]: number }), expected);
      assert.equal(jsonText(new Map([[name, number]])), expected);
    }),
    { seed: 1 },
  );
});
