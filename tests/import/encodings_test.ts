import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { SAVED } from "../support/encodings.ts";
import { HALL, NOON, read } from "./dry_run.ts";

const linesOf = (notes: string[]) => notes.map((note) => `${NOON},${note}`).join("\r\n");
const csvOf = (notes: string[]) => `time,note\r\n${linesOf(notes)}`;

async function notesIn(bytes: Uint8Array) {
  const { docs, said } = await read(bytes, HALL, "note: TEXT");
  return { notes: docs.map(({ note }) => note), said };
}

for (const [encoding, save] of Object.entries(SAVED)) {
  Deno.test(`a CSV file in ${encoding} gives the right text`, async () => {
    const files = [["tariff 0.31 €", "pump – hall", "Süd"], ["µg/m³"], ["café"], ["voilà"]];
    for (const written of files) {
      const { notes, said } = await notesIn(save(csvOf(written)));
      assert.deepEqual(notes, written);
      assert.doesNotMatch(said, /garbled/);
    }
  });

  Deno.test(`the first euro sign of a file in ${encoding} may come after megabytes`, async () => {
    const written = [...Array(200).fill("x".repeat(10_000)), "5 €"];
    const { notes } = await notesIn(gzipSync(save(csvOf(written))));
    assert.deepEqual([notes.length, notes.at(-1)], [201, "5 €"]);
  });
}

Deno.test("a line of Windows-1252 that happens to be valid UTF-8 is read like the others", async () => {
  const written = ["Süd", "Fuß–Weg"];
  assert.deepEqual((await notesIn(SAVED["Windows-1252"](csvOf(written)))).notes, written);
});

Deno.test("the summary counts the lines that have another encoding than the rest", async () => {
  const [utf8, windows] = [SAVED["UTF-8"], SAVED["Windows-1252"]];
  for (const [first, second] of [[utf8, windows], [windows, utf8]]) {
    const start = first(`${csvOf(["Süd", "x".repeat(200_000)])}\r\n`);
    const { notes, said } = await notesIn(Buffer.concat([start, second(linesOf(["Tür", "Öl"]))]));
    assert.equal(notes[0], "Süd");
    assert.match(said, /another encoding than the rest, and may be garbled: 2, such as ".*,T.+r"/);
  }
});
