/** What the page asks and works out to plot a table of single values. */
import assert from "node:assert/strict";
import { bucketPoint, followsGaps, guessKind } from "../../page/plot/traces.ts";
import { InProcessServer } from "../support/server.ts";
import { CLEARED, SINGLE_TABLES, valuesOn } from "../support/single_values.ts";

const TOPICS = [
  ["door", "text", [true, false]],
  ["failed", "number", [20, 21, "error", "error", "error"]],
  ["nan", "number", ["nan"]],
  ["null", undefined, [null]],
  ["place", "text", ["Home", CLEARED, "Work", null]],
  ["soc", "number", [50, 51, "unavailable", null, 52, CLEARED]],
  ["version", "text", ["2024.2.7", "2024.3.1", "2024.8", "2024.8", "2024.8"]],
] as const;

Deno.test("a topic's own values choose its column, and a row without a value ends the last one", async () => {
  await using server = await InProcessServer.start({ more: SINGLE_TABLES });
  for (const table of ["bare", "wrapped"]) {
    await server.publish(
      ...TOPICS.flatMap(([name, , all]) => valuesOn(`${table}/${name}`, ...all)),
    );
    const cells = async (query: string, column: string) =>
      (await server.answer(`ingest/${table}/${query}`)).rows.map((row) => row[column]);

    const { row_marks: marks } = await server.answer(`ingest/${table}/devices`);
    assert.deepEqual(
      marks.map(({ kind, is_empty }) => [kind, is_empty]),
      TOPICS.map(([name, kind]) => [kind, ["null", "place", "soc"].includes(name)]),
    );
    for (const column of ["number", "text"]) {
      assert.deepEqual(
        await cells(`devices?has=${column}&_own=1`, "_topic"),
        TOPICS.filter(([, kind]) => kind === column).map(([name]) => `${table}/${name}`),
      );
    }
    const place = `changes?topic=${table}/place&values=text`;
    assert.deepEqual(await cells(`${place}&_runs=nulls`, "text"), ["Home", null, "Work", null]);
    const soc = `changes?topic=${table}/soc&values=number`;
    assert.deepEqual(await cells(`${soc}&_runs=presence`, "number"), [1, null, 1, null]);
    assert.deepEqual(await cells(`${soc}&_runs=1`, "number"), [50, 51, 52]);
  }
});

Deno.test("a time without a number breaks a line, unless it is short beside the buckets", () => {
  const points = [0, 10, 50, 60, 70].map((at) => bucketPoint(at, [1]));
  const gaps = [[1, 8], [15, 52], [59, 61], [75, Infinity]].map(([from, to]) => ({ from, to }));
  assert.deepEqual(followsGaps(points, gaps, 10), [false, false, true, false, false]);
});

Deno.test("a single number gets a line, unless it is a meter by its name and its values", () => {
  const kindOf = (topic: string, values: number[]) =>
    guessKind({ topic, field: "number" }, [values.map((each, i) => bucketPoint(i, [each]))], true);
  const rising = Array.from({ length: 50 }, (_, i) => i);
  assert.equal(kindOf("N/1/battery/512/Soc", rising), "measurement");
  assert.equal(kindOf("cars/1/speed", [0, 1, 0]), "measurement");
  assert.equal(kindOf("solar/1/0/yieldtotal", rising), "counter");
});
