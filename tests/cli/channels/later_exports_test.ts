/** Imports of several exports of one channel, also after imports that 0.5.0 has made. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { identityOf, readRecordLine, type RecordLine } from "../../../src/import/records/line.ts";
import { IMPORTED_LINE_NOTES } from "../../../src/storage/notes/rows.ts";
import { channelFile } from "../../../src/storage/snapshot/files/file_names.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { HOUR, jsonLines, type Line, NOW, parsed, siteOn } from "./site.ts";

type Site = ReturnType<typeof siteOn>;

const line = (offset: number, more = {}) => (
  {
    offset,
    id: `id ${offset}`,
    topic: `log/${offset}`,
    time: NOW - HOUR,
    payload: `${offset}`,
    ...more,
  }
);
const exported = (offsets: number[]) => jsonLines(offsets.map((offset) => line(offset)));
const range = (from: number, to: number) =>
  Array.from({ length: to - from + 1 }, (_, n) => from + n);
const stored = async (site: Site) =>
  parsed(await site.exports("log")).map(({ payload }) => +payload);

function change({ source }: Site, sql: string): void {
  using database = new DatabaseSync(source);
  database.exec(sql);
}

/** The notes of 0.5.0 differ from today's only by this field. */
const AS_RELEASED = `UPDATE latest_values SET checksum = NULL,
  payload = CAST(json_remove(CAST(payload AS TEXT), '$.lines') AS BLOB)
  WHERE channel = '${IMPORTED_LINE_NOTES}'`;

Deno.test("S401 exports with any gaps, overlaps and order add each record once", async () => {
  const files = fc.array(fc.shuffledSubarray(range(1, 30)), { minLength: 4, maxLength: 4 });
  for (const type of ["append", "queue", "latest"]) {
    const property = fc.asyncProperty(files, async (files) => {
      using site = siteOn("memory", `log: {type: ${type}}`);
      const all = new Set<number>();
      for (const offsets of files) {
        const added = new Set(offsets).difference(all);
        for (const flags of [["--dry-run"], []]) {
          const said = await site.imports("log", exported(offsets), ...flags);
          assert.match(said, new RegExp(`^\\D+ ${added.size} record`));
        }
        for (const offset of added) all.add(offset);
      }
      assert.deepEqual(await stored(site), type === "latest" ? [...all].sort() : [...all]);
    });
    await fc.assert(property, { seed: 90, numRuns: 2, endOnFailure: true });
  }
});

Deno.test("S401 a line that differs in one field is stored, and a handwritten one among known lines once", async () => {
  using site = siteOn("memory");
  await site.imports("log", exported([1, 2]));
  const others = [{ offset: 2 }, { id: "b" }, { time: NOW }, { topic: "log/b" }, { payload: "7" }];
  const byHand = { topic: "log/a", payload: "9" };
  const file = jsonLines([...others.map((more) => line(1, more)), byHand, line(2), byHand]);
  assert.match(await site.imports("log", file), /Skipped 1 record that an earlier import has/);
  await site.imports("log", file);
  assert.deepEqual(await stored(site), [1, 2, 1, 1, 1, 1, 7, 9, 9]);
});

Deno.test("S401 a later export adds the lines whose snapshot an interrupted import has not saved", async () => {
  using site = siteOn("memory");
  await site.imports("log", exported([1, 2]));
  const file = `${site.source}/${channelFile("log")}`;
  const before = Deno.readFileSync(file);
  await site.imports("log", exported([2, 3, 4]));
  Deno.writeFileSync(file, before);
  await site.imports("log", exported([2, 4, 5]));
  assert.deepEqual(await stored(site), [1, 2, 4, 5]);
});

Deno.test("S401 lines that 0.5.0 has imported are known by their records, and not by a checksum alone", async () => {
  const twins = ["c50963c80102", "d3f504638284"].map((id) =>
    line(5_000, { id, time: 1_800_000_000_000 })
  );
  const markOf = (line: Line) => crc32(identityOf(readRecordLine(jsonLines([line])) as RecordLine));
  assert.equal(markOf(twins[0]), markOf(twins[1]));
  using site = siteOn("sqlite");
  await site.imports("log", exported(range(1, 1_100)) + jsonLines([twins[0]]));
  change(site, AS_RELEASED);
  const later = exported([7, ...range(990, 1_100)]) + jsonLines([twins[1], line(5_001)]);
  assert.match(await site.imports("log", later, "--dry-run"), /^Would import 2 /);
  await site.imports("log", later);
  assert.deepEqual(await stored(site), [...range(1, 1_100), 5_000, 5_000, 5_001]);
  assert.match(await site.imports("log", later, "--dry-run"), /^Would import 0 /);
});

Deno.test("S401 finished jobs are not imported again, and a doubt about those of 0.5.0 stores nothing", async () => {
  using site = siteOn("sqlite", "log: {type: queue}");
  const tried = (offsets: number[]) => site.imports("log", exported(offsets), "--dry-run");
  await site.imports("log", exported(range(1, 20)));
  change(site, "DELETE FROM queue_items; UPDATE channels SET bytes = 0 WHERE name = 'log'");
  assert.match(await tried([5, 21]), /^Would import 1 /);
  change(site, AS_RELEASED);
  assert.match(await tried([1, 2, 4, 21]), /^Would import 1 /);
  assert.match(await tried([11, 12, 15, 20, 21]), /^Would import 1 /);
  const { code, stderr } = await outcomeOf(site.importing("log", exported([21, 5, 6])));
  assert.equal(code, 1);
  assert.match(stderr, /nothing is stored; .*'select\(\.offset < 5 or \.offset > 6\)'/);
  assert.deepEqual(await stored(site), []);
});

Deno.test("S403 a deeply nested field is named by its line, and brackets in a text are no nesting", async () => {
  using site = siteOn("memory");
  const nested = ["[".repeat(9_999) + "]".repeat(9_999), '{"a":'.repeat(9_999)];
  const lines = ["offset", "qos", "properties", "other"].flatMap((name) =>
    nested.map((value) => `{"topic":"log/a","payload":"\\\\","${name}":${value}}\n`)
  );
  const sound = jsonLines([line(1, { payload: `"${nested[0]}` })]);
  const { code, stderr } = await outcomeOf(site.importing("log", sound + lines.join("")));
  assert.equal(code, 1);
  assert.deepEqual(stderr.match(/(?<=line )\d+(?=: .* nested )/g)?.map(Number), range(2, 9));
});
