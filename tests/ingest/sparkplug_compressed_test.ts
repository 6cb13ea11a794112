import assert from "node:assert/strict";
import { deflateSync, gzipSync } from "node:zlib";
import { PayloadTooLarge } from "../../src/ingest/payloads/decoded.ts";
import { decodeSparkplug } from "../../src/ingest/payloads/sparkplug.ts";
import { fields, INT32, sparkplug, STRING } from "./sparkplug.ts";

const decode = (bytes: Uint8Array) =>
  decodeSparkplug(bytes, "spBv1.0/g/NDATA/n", { remember() {}, of: () => undefined });

for (
  const [algorithm, compress] of [
    [undefined, deflateSync],
    ["DEFLATE", deflateSync],
    ["GZIP", gzipSync],
  ] as const
) {
  Deno.test(`Sparkplug compressed by ${algorithm ?? "default"} is read up to 1 MiB`, () => {
    const named = algorithm && fields({ 1: "algorithm", 4: STRING, 15: algorithm });
    const read = (body: Uint8Array) =>
      decode(fields({ 2: named, 3: 1, 4: "SPBV1.0_COMPRESSED", 5: body }));
    const plain = sparkplug(1_800_000_000_000, { name: "Oven", type: INT32, int: -5 });
    assert.deepEqual(read(compress(plain)), decode(plain));
    const ofSize = (bytes: number) => compress(fields({ 3: 1, 5: new Uint8Array(bytes - 6) }));
    assert.equal(read(ofSize(2 ** 20)).docs.length, 1);
    assert.throws(() => read(ofSize(2 ** 20 + 1)), PayloadTooLarge);
    for (const body of [plain, compress(plain).subarray(0, -9)]) {
      assert.throws(() => read(body), /compressed body is not/);
    }
  });
}
