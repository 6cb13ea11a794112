import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import { IngestRows } from "../../src/storage/sqlite/tables/rows.ts";
import { createIngestTables } from "../../src/storage/sqlite/tables/schema.ts";
import { tablesOf } from "../ingest/devices.ts";
import { EVERY_KIND, jsonValue } from "../ingest/odd_values.ts";
import { temporaryPlace } from "../support/broker_process.ts";

Deno.test("the system's sqlite3 computes the same index entries as the broker", async () => {
  const { directory, database: path } = temporaryPlace();
  const [table] = tablesOf([EVERY_KIND]);
  using database = new DatabaseSync(path);
  createIngestTables(database, [{ ...table, index: [...table.columns.keys()] }]);
  const insert = database.prepare("INSERT INTO t0 (_topic, _received_at, doc) VALUES ('d', 0, ?)");
  database.exec("BEGIN");
  const stores = fc.property(jsonValue, (value) => void insert.run(`{"x":${value}}`));
  await fc.assert(stores, { seed: 1, numRuns: 2000 });
  // The arithmetic of SQLite 3.40 rounds these numbers wrongly, but its JSON parser does not.
  for (const text of ["51.686083", "+64.690334", "048.855518", "51,144482", " 421.3238487774926"]) {
    insert.run(`{"x":"${text}"}`);
  }
  // SQLite 3.40 reads more digits of a number than later versions, and ends a string at a NUL.
  const long = [
    "24.793587398400758208",
    "41721373948394164226",
    "501.77291170767989877977856315E-27",
  ];
  const texts = [...long, "-057.436083", "-.79163327", "ab\\u0000\\u0000", "\\\\u0000\\u0000é"];
  texts.push("4039710829945162763\\u0000");
  for (const value of [...long, ...texts.map((text) => `"${text}"`)]) insert.run(`{"x":${value}}`);
  database.exec("COMMIT");
  const said = execFileSync("sqlite3", [path, "PRAGMA integrity_check"], { encoding: "utf8" });
  assert.equal(said, "ok\n");
  Deno.removeSync(directory, { recursive: true });
});

Deno.test("the system's sqlite3 finds an indexed key that a device wrote with escapes", () => {
  const { directory, database: path } = temporaryPlace();
  const [plain] = tablesOf(["r: REAL, x: {type: TEXT, from: a&b.é}"]);
  const table = { ...plain, index: ["r", "x"] };
  using database = new DatabaseSync(path);
  createIngestTables(database, [table]);
  const rows = new IngestRows(database, [table]);
  const kept = String.raw`{"r":1,"a&b":{"\u00e9":"\u0072"},"\u0073":"\"\\u0072\":"}`;
  const docs = [String.raw`{"\u0072" :1,"a\u0026b":{"é":"\u0072"}}`, kept];
  for (const write of ["publish", "queue"] as const) {
    for (const doc of docs) {
      const payload = new TextEncoder().encode(doc);
      rows[write]({ tag: 0, extra: 0, topic: "d", timestamp: 0n, messageId: "", payload });
    }
  }
  rows.flush();
  const sql = "PRAGMA integrity_check; SELECT r, x, doc FROM t0 ORDER BY _id";
  const stored = String.raw`1.0|r|{"r" :1,"a&b":{"é":"\u0072"}}` + `\n1.0|r|${kept}\n`;
  assert.equal(
    execFileSync("sqlite3", [path, sql], { encoding: "utf8" }),
    `ok\n${stored}${stored}`,
  );
  Deno.removeSync(directory, { recursive: true });
});
