import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { SqliteTransactions } from "../../../src/storage/sqlite/workers/writes/transactions.ts";

Deno.test("each share of a full disk's reserve has the limit that was last measured for it", () => {
  using database = new DatabaseSync(":memory:");
  const transactions = new SqliteTransactions(database, undefined);
  const limits = { none: 100, half: 200, all: 300 };
  for (const changed of ["all", "half", "none"] as const) {
    transactions.limitByDisk({ ...limits });
    limits[changed] += 50;
    transactions.limitByDisk({ ...limits });
    transactions.useReserve(false, changed);
    assert.equal(database.prepare("PRAGMA max_page_count").get()!.max_page_count, limits[changed]);
  }
});
