import assert from "node:assert/strict";
import { siteWith } from "./scenario.ts";

const TABLES = {
  original: "",
  plain: "csv",
  points: "spreadsheet",
  commas: "spreadsheet-semicolon",
};

/** The first three lie in the night in which Berlin's clocks go back. */
const ROWS = [
  ["2025-10-26T00:30:00Z", 1.234, "=1+1; -2"],
  ["2025-10-26T01:30:00Z", -1e-7, 'say "hi",\ntwice'],
  ["2025-10-26T02:30:00Z", 1234567.5, "007"],
  ["2025-11-02T12:00:00Z", 20, "Tür"],
] as const;

Deno.test("each CSV export of a table's rows is imported as the same rows", async () => {
  await using site = await siteWith(
    Object.keys(TABLES).map((table) => `
  - {filter: home/+, table: ${table}, retention_period: none,
     columns: {ts: TIMESTAMP, temp: {type: REAL, from: air.t}, note: TEXT, served: TIMESTAMP}}`)
      .join(""),
  );
  const lines = ROWS.map(([time, temp, note]) =>
    `m,topic=home/Büro temp=${temp},note="${note.replaceAll('"', '\\"')}",` +
    `served="2025-07-01T12:00:00Z" ${Date.parse(time)}000000\n`
  );
  await site.broker.stop();
  await site.imports("original", lines.join(""));
  await site.broker.startAgain();
  const series = "series?by=_topic&values=temp,note,served&from=2025-01-01&time_zone=Europe/Berlin";
  const { rows } = await site.ask(`original/${series}`);
  assert.deepEqual(
    rows.map((row: Record<string, string>) => [Date.parse(row.time), row.temp, row.note]),
    ROWS.map(([time, ...values]) => [Date.parse(time), ...values]),
  );
  const files = new Map<string, Uint8Array>();
  for (const [table, format] of Object.entries(TABLES).slice(1)) {
    files.set(table, await (await site.get(`original/${series}&format=${format}`)).bytes());
  }
  await site.broker.stop();
  for (const [table, file] of files) {
    await site.imports(table, file, ...table === "plain" ? [] : ["--time-zone", "Europe/Berlin"]);
  }
  await site.broker.startAgain();
  for (const table of files.keys()) {
    assert.deepEqual((await site.ask(`${table}/${series}`)).rows, rows, table);
  }
});
