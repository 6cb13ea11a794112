/** Imports of several exports of one channel. */
import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import { IMPORTED_LINE_NOTES } from "../../../src/storage/notes/rows.ts";
import { channelFile } from "../../../src/storage/snapshot/files/file_names.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { HOUR, jsonLines, NOW, parsed, siteOn } from "./site.ts";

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

/** Gives the notes the oldest stored form, which has a CRC of each line in place of its digest. */
const WITHOUT_DIGESTS = `UPDATE latest_values SET checksum = NULL,
  payload = CAST(json_set(json_remove(CAST(payload AS TEXT), '$.lines'), '$.marks', '5c2e91aa') AS BLOB)
  WHERE channel = '${IMPORTED_LINE_NOTES}' AND topic LIKE 'log/%'`;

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

for (const type of ["append", "queue", "latest"]) {
  Deno.test(`S401 after an import without digests, a further one needs --no-overlap (${type})`, async () => {
    using site = siteOn("sqlite", `log: {type: ${type}}`);
    await site.imports("log", exported([1, 2]));
    change(site, WITHOUT_DIGESTS);
    const refused = async (offsets: number[], ...flags: string[]) => {
      const { code, stderr } = await outcomeOf([
        ...site.importing("log", exported(offsets)),
        ...flags,
      ]);
      assert.equal(code, 1);
      assert.match(stderr, /has not noted which lines .* nothing is stored; .* add --no-overlap/);
    };
    await refused([2, 3], "--dry-run");
    await refused([2, 3]);
    assert.deepEqual(await stored(site), [1, 2]);
    await site.imports("log", exported([3, 4]), "--no-overlap");
    assert.match(await site.imports("log", exported([4, 5]), "--no-overlap"), /Skipped 1 record/);
    await refused([1]);
    assert.deepEqual(await stored(site), [1, 2, 3, 4, 5]);
  });
}

Deno.test("S401 finished jobs are not imported again", async () => {
  using site = siteOn("sqlite", "log: {type: queue}");
  await site.imports("log", exported(range(1, 20)));
  change(site, "DELETE FROM queue_items; UPDATE channels SET bytes = 0 WHERE name = 'log'");
  assert.match(await site.imports("log", exported([5, 21]), "--dry-run"), /^Would import 1 /);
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
