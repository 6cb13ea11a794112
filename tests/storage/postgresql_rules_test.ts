/** What the PostgreSQL provider decides without a server: takeovers, filters, cells and parameters. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { OwnerSilence } from "../../src/storage/postgresql/ownership/owner_silence.ts";
import { patternOf } from "../../src/storage/postgresql/reads/values.ts";
import { parameterText } from "../../src/storage/postgresql/client/statement.ts";
import { cellMaker } from "../../src/storage/postgresql/tables/cells.ts";
import { PostgresqlWhere } from "../../src/storage/postgresql/tables/where.ts";
import { matches } from "../../src/topics/filter.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { openDatabase } from "../support/database.ts";

/** Looks at a lease of ten seconds in each of `seconds`, and returns the first in which it has run out. */
function takeover(seconds: number[], beatAt: (second: number) => number): number | undefined {
  const silence = new OwnerSilence({ leaseMs: 10_000, reconnectMs: 5_000 });
  return seconds.find((second) => {
    silence.observe({ owner: 1, pid: 7, leaseMs: 10_000, beat: beatAt(second) }, second * 1_000);
    return silence.exceedsLease;
  });
}

const from = (first: number, last = 60) =>
  Array.from({ length: last - first + 1 }, (_, n) => first + n);

Deno.test("a standby takes over when a whole lease has passed since the last heartbeat", () => {
  assert.equal(takeover(from(0), (second) => second), undefined);
  assert.equal(takeover(from(0), (second) => Math.min(second, 4)), 4 + 10 + 1);
});

Deno.test("after a stall of the database, the owner gets a new lease and the time to reconnect", () => {
  const stalled = [...from(0, 3), ...from(20)];
  assert.equal(takeover(stalled, () => 0), 20 + 10 + 5 + 1);
  assert.equal(takeover(stalled, (second) => Math.min(second, 30)), 30 + 10 + 1);
});

Deno.test("the pattern of a topic filter takes the topics that the filter matches", async () => {
  const levels = (...more: string[]) =>
    fc.array(fc.constantFrom("a", "", "a.b", "axb", "(", "$a", "a|b", "\\", ...more), {
      minLength: 1,
      maxLength: 3,
    });
  const filters = fc.tuple(levels("+", "+", "+"), fc.boolean())
    .map(([some, isOpen]) => (isOpen ? some.with(-1, "#") : some).join("/"));
  await fc.assert(
    fc.property(filters, levels().map((some) => some.join("/")), (filter, topic) => {
      fc.pre(filter !== "" && topic !== "");
      const where = new PostgresqlWhere().matching(filter);
      const isHidden = `${where}`.includes("NOT _topic ^@ '$'") && topic.startsWith("$");
      assert.equal(
        new RegExp(`${where.values[0]}`).test(topic) && !isHidden,
        matches(filter, topic),
      );
    }),
    { seed: 1, numRuns: 2_000 },
  );
});

Deno.test("the LIKE pattern of a filter misses no matching topic, and takes % and _ as they are", () => {
  using database = openDatabase(":memory:");
  const like = database.prepare("SELECT ? LIKE ? ESCAPE '\\' AS fits");
  const fits = (filter: string, topic: string) => like.get(topic, patternOf(filter))!.fits === 1;
  for (
    const [filter, topic] of [["a/#", "a"], ["a/#", "a/b/c"], ["+/b", "/b"], ["a\\b/+", "a\\b/c"]]
  ) {
    assert.ok(fits(filter, topic), `${filter} ${topic}`);
  }
  assert.deepEqual(
    [fits("a_b", "axb"), fits("a%", "ab"), fits("a/+", "b/c")],
    [false, false, false],
  );
});

Deno.test("a list of values may have NULL, and an empty one selects nothing", () => {
  const among = (...values: (string | null)[]) => `${new PostgresqlWhere().among("c", values)}`;
  assert.equal(among("a", null, "b"), '("c" IN ($1,$2) OR "c" IS NULL)');
  assert.equal(among(), "(false)");
  assert.equal(`${new PostgresqlWhere()}`, "true");
});

Deno.test("a cell keeps a long integer's digits, has no NUL, and is NULL if it is too long for its index", () => {
  const route =
    '{filter: "#", table: t, columns: {n: INTEGER, id: TEXT, note: TEXT}, index: [[id]]}';
  const cellsOf = cellMaker(
    accepted(load(`${LEAST}ingest: {routes: [${route}]}`)).ingest!.tables[0],
  );
  assert.deepEqual(cellsOf("a", '{"n": 9007199254740993, "note": "a\\u0000b"}'), [
    "9007199254740993",
    null,
    "a\ufffdb",
  ]);
  const [fits, long] = ["ü".repeat(256), "ü".repeat(257)];
  assert.deepEqual(cellsOf("a", JSON.stringify({ id: fits })), [null, fits, null]);
  assert.deepEqual(cellsOf("a", JSON.stringify({ id: long, note: long })), [null, null, long]);
});

Deno.test("the elements of an array parameter are quoted, so that no text ends one or passes for NULL", () => {
  assert.equal(
    parameterText(['a"b', "c\\", "NULL", null, 1n, new Uint8Array([1, 255])]),
    String.raw`{"a\"b","c\\","NULL",NULL,1,"\\x01ff"}`,
  );
});
