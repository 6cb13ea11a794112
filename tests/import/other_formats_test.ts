/** A file that is no CSV is refused by the name of its format. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { NOON, read } from "./dry_run.ts";

/** Writes the entries of a ZIP archive, uncompressed and without the directory at its end. */
const zip = (files: Record<string, string>) =>
  Buffer.concat(
    Object.entries(files).flatMap(([name, text]) => {
      const header = Buffer.alloc(30);
      header.write("PK\x03\x04\x14");
      for (const at of [18, 22]) header.writeUInt32LE(text.length, at);
      header.writeUInt16LE(name.length, 26);
      return [header, Buffer.from(name + text)];
    }),
  );

const reading = { time: NOON, temp: 1 };
const json = (value: unknown, indent = 0) => Buffer.from(JSON.stringify(value, null, indent));
const ndjson = `${json(reading)}\n${json(reading)}\n`;

Deno.test("a workbook, a ZIP archive and JSON are named, with a way to CSV", async () => {
  for (
    const [file, says] of [
      [
        zip({ "[Content_Types].xml": "<Types/>", "xl/workbook.xml": "" }),
        /\(xlsx\).*save the sheet/,
      ],
      [zip({ mimetype: "application/vnd.oasis.opendocument.spreadsheet" }), /\(ods\)/],
      [Buffer.from("d0cf11e0a1b11ae1".padEnd(1024, "0"), "hex"), /\(xls\)/],
      [Buffer.from("d0cf11e0a1b11ae1ff0ac3bc".padEnd(1024, "0"), "hex"), /\(xls\)/],
      [Buffer.from('<?xml version="1.0"?>\n<Workbook/>'), /XML or HTML; if it is a workbook/],
      [zip({ "use.csv": `time,temp\n${NOON},1\n` }), /ZIP archive; unpack it/],
      [json([reading]), /is JSON;.*time,topic,temp; jq -r '\.\[\] \| \[\.time, "your\/topic", /],
      [json({ data: [reading] }, 2), /is JSON;/],
      [json(Array(40_000).fill(reading)), /is JSON;/],
      [json({ columns: ["a", "time", "temp", "b"], values: [[0, NOON, 1, 0]] }), /is JSON;/],
      [Buffer.from(`\ufeff${json([reading], 1)}`, "utf16le"), /is JSON;/],
      [Buffer.from(`\ufeff${ndjson}`), /NDJSON.*jq -r '\[/],
      [gzipSync(ndjson), /NDJSON/],
    ] as const
  ) await assert.rejects(read(file), says);
});

Deno.test("CSV that begins like another format is imported, or gets its own advice", async () => {
  for (const first of ['{"logger": 7}', "[settings]", "{", "<table>", "PK\x03\x04"]) {
    assert.equal((await read([first, "time,temp", `${NOON},1`])).rows.length, 1, first);
  }
  for (const start of [['{"logger": 7}', "when,temp"], ["[when],temp"], ["PKW,temp"]]) {
    await assert.rejects(read([...start, `${NOON},1`]), /--time-column NAME/);
  }
});
