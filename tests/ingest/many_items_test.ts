/** A decoder holds text, and no object for each item of a payload. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { cborAsJson } from "../../src/ingest/payloads/cbor.ts";

Deno.test("N27 a megabyte of empty items is decoded in a heap of 48 MiB", async () => {
  const { stdout, stderr, success } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--allow-all",
      "--cached-only",
      "--v8-flags=--max-old-space-size=48,--max-semi-space-size=8",
      `${import.meta.dirname}/many_items.ts`,
    ],
  }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
  assert.deepEqual(JSON.parse(new TextDecoder().decode(stdout)), {
    "maps": 3000001,
    "metrics": 7500048,
    "members": 1500144,
    "rows": 3000101,
  });
});

Deno.test("a repeated CBOR key keeps its place and gets its last value", () => {
  const decoded = (hex: string) => cborAsJson(Uint8Array.from(Buffer.from(hex, "hex")));
  const [tooDeep, unnamed] = [`${"81".repeat(201)}00`, "a18000"];
  assert.throws(() => decoded(tooDeep), /nested deeper than 200/);
  assert.throws(() => decoded(unnamed), /a key has no name/);
  for (const first of ["00", tooDeep, unnamed]) {
    assert.equal(decoded(`a301${first}02410101c48221196ab3`), '{"1":273.15,"2":"AQ=="}');
  }
});
