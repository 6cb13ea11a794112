import assert from "node:assert/strict";
import { decodeSparkplug } from "../../src/ingest/payloads/sparkplug.ts";
import { marksOf } from "../../src/ingest/payloads/sparkplug_marks.ts";
import { MOST_ROWS } from "../../src/ingest/payloads/decoded.ts";
import { valueAt } from "../../src/storage/tables/column_values.ts";
import { sparkplug } from "./sparkplug.ts";

Deno.test("K1 each value of a row shows whether it is historical", () => {
  const names = ["", "A", "B"];
  const birth = { find: ({ alias }) => alias && { name: names[Number(alias)], datatype: 3 } };
  const marks = (path: string, ...metrics: object[]) => {
    const at = ["metrics", ...path.split(".")];
    const births = { remember() {}, of: () => birth };
    const { docs } = decodeSparkplug(sparkplug(900, ...metrics), "spBv1.0/g/NDATA/n", births);
    return docs.map((doc) => JSON.parse(doc)).filter((doc) => valueAt(doc, at) !== null)
      .map((doc) => marksOf(doc, at))
      .map(({ isHistorical, measuredAt }) => `${isHistorical ? "stored" : "live"} ${measuredAt}`);
  };
  const old = { historical: 1, int: 1 };
  const named = [{ name: "A", ...old }, { name: "B", int: 1 }];
  assert.deepEqual([marks("A", ...named), marks("B", ...named)], [["stored 900"], ["live 900"]]);
  const aliases = [{ alias: 1, ...old }, { alias: 2, int: 2 }];
  assert.deepEqual(
    [marks("A", ...aliases), marks("B", ...aliases)],
    [["stored 900"], ["live 900"]],
  );
  assert.deepEqual(marks("A", { alias: 1, at: 5, ...old }, { alias: 1, int: 1 }), [
    "stored 5",
    "live 900",
  ]);

  const members = [{ name: "X", at: 5, int: 1 }, { name: "Y", at: 6, int: 2 }];
  const whole = { name: "T", historical: 1, template: { members } };
  assert.deepEqual([marks("T.X", whole), marks("T.Y", whole)], [["stored 5"], ["stored 6"]]);
  const part = { name: "T", template: { members: [members[0], { ...members[1], ...old }] } };
  assert.deepEqual([marks("T.X", part), marks("T.Y", part)], [["live 900"], ["stored 6"]]);

  const tooMany = Array.from({ length: MOST_ROWS + 1 }, () => ({ name: "A", at: 7, ...old }));
  assert.deepEqual(marks("A", ...tooMany), ["stored 7"]);
});

Deno.test("a document that another program has written has no marks", () => {
  for (const details of [null, 1, [null, 2, "A", { template: 1 }]]) {
    assert.ok(!marksOf({ metrics: { A: 1 }, details }, ["metrics", "A"]).isHistorical);
  }
});
