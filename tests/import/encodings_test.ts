import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { SAVED } from "../support/encodings.ts";
import { outcomeOf } from "../support/in_process.ts";
import { InProcessServer } from "../support/server.ts";
import { HALL, NOON, read } from "./dry_run.ts";

const linesOf = (notes: string[]) => notes.map((note) => `${NOON},${note}`).join("\r\n");
const csvOf = (notes: string[]) => `time,note\r\n${linesOf(notes)}`;

async function notesIn(bytes: Uint8Array) {
  const { docs } = await read(bytes, HALL, "note: TEXT");
  return docs.map(({ note }) => note);
}

for (const [encoding, save] of Object.entries(SAVED)) {
  Deno.test(`a CSV file in ${encoding} gives the right text`, async () => {
    const files = [["tariff 0.31 €", "pump – hall", "Süd"], ["µg/m³"], ["café"], ["voilà"]];
    for (const written of files) {
      assert.deepEqual(await notesIn(save(csvOf(written))), written);
    }
  });

  Deno.test(`the first euro sign of a file in ${encoding} may come after megabytes`, async () => {
    const written = [...Array(200).fill("x".repeat(10_000)), "5 €"];
    const notes = await notesIn(gzipSync(save(csvOf(written))));
    assert.deepEqual([notes.length, notes.at(-1)], [201, "5 €"]);
  });
}

Deno.test("a line of Windows-1252 that happens to be valid UTF-8 is read like the others", async () => {
  const written = ["Süd", "Fuß–Weg", "12 Å²", "«\u00a0café\u00a0»"];
  assert.deepEqual(await notesIn(SAVED["Windows-1252"](csvOf(written))), written);
});

Deno.test("a file that mixes encodings is refused before its first row is stored", async () => {
  await using server = new InProcessServer({
    ingest: "routes: [{filter: home/+, table: t, columns: {note: TEXT}}]",
  });
  await server.start().then(() => server.stop());
  const path = `${server.place.directory}/mixed`;
  const [utf8, windows] = [SAVED["UTF-8"], SAVED["Windows-1252"]];
  const points = (notes: string[]) => notes.map((note) => `t note="${note}" 1751371200`).join("\n");
  for (const [first, second] of [[utf8, windows], [windows, utf8]]) {
    for (const [begin, goOn] of [[csvOf, linesOf], [points, points]]) {
      const start = first(`${begin(["Süd", ...Array(12_000).keys().map((i) => `n${i}`)])}\r\n`);
      Deno.writeFileSync(path, Buffer.concat([start, second(goOn(["Tür"]))]));
      const words = ["--import", path, "--table", "t", "--config", server.file, ...HALL];
      const { code, stderr } = await outcomeOf(words);
      assert.equal(code, 1);
      assert.match(stderr, /not text in one encoding; .* split it at the line ".*T.+r/);
      assert.deepEqual(server.sql("SELECT count(*) FROM t"), [0]);
    }
  }
});
