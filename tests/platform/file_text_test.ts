import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import { exactTextOf, textOf } from "../../src/platform/text/file_text.ts";
import { SAVED } from "../support/encodings.ts";

const TEXTS = [
  "plain ASCII\n",
  "PM10 in µg/m³",
  "the room: café",
  "tariff 0.31 €, pump – hall",
  "BMP280,Süd\n",
  "«\u00a0café\u00a0»\n12 Å²\n",
  "der die das und in den ein sie ist mit der für die und der\n".repeat(2),
  `${"# nothing but ASCII\n".repeat(50_000)}ü`,
  "# Größe und Maße\n".repeat(5_000),
];

for (const [encoding, save] of Object.entries(SAVED)) {
  Deno.test(`a file in ${encoding} gives the text that was saved`, () => {
    for (const text of TEXTS) {
      assert.ok(textOf(save(text)) === text, text.slice(-40));
      assert.ok(exactTextOf(save(text)) === text, text.slice(-40));
    }
  });
}

Deno.test("valid UTF-8 is read as nothing else, wherever the excerpt ends", () => {
  const texts = fc.array(fc.string({ unit: "grapheme", size: "medium" }), { maxLength: 12 });
  const property = fc.property(texts, (parts) => {
    const text = parts.join("a\0 is a stray NUL\n");
    assert.equal(exactTextOf(Buffer.from(text)), text);
  });
  fc.assert(property, { seed: 151, numRuns: 200 });
});

Deno.test("a file that is damaged, binary or in two encodings has no exact text", () => {
  const files = [
    Buffer.concat([Buffer.from("deny: küche/#\n"), SAVED["Windows-1252"]("# geändert\n")]),
    Buffer.concat([Buffer.from("温度\n".repeat(5_000)), Buffer.of(0xff)]),
    SAVED["UTF-16LE with a mark"]("cut in half").subarray(0, -1),
    Buffer.of(0x1f, 0x8b, 0x08, 0x00),
  ];
  for (const bytes of files) assert.equal(exactTextOf(bytes), undefined);
});
