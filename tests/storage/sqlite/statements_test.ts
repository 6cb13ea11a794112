import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { pragma } from "../../../src/storage/sqlite/workers/connection/connection.ts";
import {
  cached,
  iterate,
  MOST_STATEMENTS,
} from "../../../src/storage/sqlite/workers/connection/statements.ts";
import { threadCollectors } from "../../../src/platform/memory/garbage.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { STORES } from "../conformance/subject.ts";
import { testProvider } from "./support/provider.ts";

Deno.test("the statement cache keeps what is in use, and evicts the rest at its limit", () => {
  using database = new DatabaseSync(":memory:");
  const [used, unused] = [cached(database, "SELECT 'used'"), cached(database, "SELECT 'unused'")];
  for (let i = 0; i < 2 * MOST_STATEMENTS; i++) {
    assert.deepEqual(cached(database, `SELECT ${i}`, "arrays").get(), [i]);
    assert.equal(cached(database, "SELECT 'used'"), used);
  }
  assert.notEqual(cached(database, "SELECT 'unused'"), unused);
});

Deno.test("iterations of one SELECT keep their order, and may overlap and end early", () => {
  using database = new DatabaseSync(":memory:");
  database.exec("CREATE TABLE t(n); INSERT INTO t VALUES (2), (3), (1)");
  for (const limit of ["", " LIMIT 5"]) {
    const numbers = () =>
      iterate(database, `SELECT n FROM t WHERE n > ? ORDER BY n DESC${limit}`, [0]).map(({ n }) =>
        n
      );
    const pairs = numbers().flatMap((a) => numbers().take(2).map((b) => `${a}${b}`));
    assert.deepEqual([...pairs], ["33", "32", "23", "22", "13", "12"]);
  }
  database.exec("DROP TABLE t");
});

Deno.test("an iteration that SQLite cannot finish throws, also if the error does not come again", () => {
  using database = new DatabaseSync(":memory:");
  const second = (value: string) => [...iterate(database, `SELECT 1 UNION ALL SELECT ${value}`)];
  assert.throws(() => second("json('{')"), /malformed JSON/);
  assert.throws(() => second("1 << 60"), /too large/);
  const texts = ["{", "{}"];
  database.function("next_text", () => texts.shift()!);
  assert.throws(() => second("json(next_text())"), /a read failed after 1 rows/);
});

Deno.test("a cached pragma takes effect each time it runs", () => {
  using database = new DatabaseSync(":memory:");
  for (const name of ["busy_timeout", "max_page_count", "journal_size_limit", "cache_size"]) {
    for (const value of [100, 200, 100, 200]) {
      pragma(database, `${name}=${value}`);
      assert.deepEqual(Object.values(pragma(database, name)), [value], name);
    }
  }
});

Deno.test("L1 a cleanup reaches the threads of an open provider, which goes on working", async () => {
  const { directory, database } = temporaryPlace();
  const { provider, stop } = testProvider(database);
  await provider.open(STORES);
  assert.ok(threadCollectors.size > 0);
  await Promise.all([...threadCollectors].map((collect) => collect()));
  await provider.addStores([{ channel: "later", kind: "latest" }]);
  await stop();
  assert.equal(threadCollectors.size, 0);
  Deno.removeSync(directory, { recursive: true });
});
