/** What a table keeps of a reading that fails its route's `valid_if`, as payloads.md says. */
import assert from "node:assert/strict";
import { InProcessServer } from "../support/server.ts";

const INGEST = `routes:
- filter: plant/+
  table: tags
  levels: {line: 2}
  valid_if: {q: true}
  unique: [id, t]
  columns: {id: TEXT, t: TIMESTAMP, q: INTEGER, v: REAL, bad: {type: REAL, from: _invalid.v}}`;

Deno.test("N83 a bad reading keeps its time, levels, unique columns and tested keys, and its value is under _invalid", async () => {
  await using server = await InProcessServer.start({ ingest: INGEST });
  const t = Date.UTC(2025, 11, 1, 10);
  await server.publish(
    ["plant/a", { id: "oven", t, q: true, v: 180 }],
    ["plant/a", { id: "vat", t, q: false, v: 7 }],
  );
  const rows = server.sql("SELECT json_array(id, line, t, q, v, bad) FROM tags ORDER BY _id");
  assert.deepEqual(rows.map((row) => JSON.parse(`${row}`)), [
    ["oven", "a", t, 1, 180, null],
    ["vat", "a", t, 0, null, 7],
  ]);
});
