/**
 * Keeps the prepared statements of work that repeats. The runtime frees a statement only in a full
 * garbage collection, and does not count the statement's memory when it plans the next one.
 */
import type { DatabaseSync, SQLInputValue, SQLOutputValue, StatementSync } from "node:sqlite";
import { collectGarbage } from "../../../../platform/memory/garbage.ts";
import { SQLITE_IOERR } from "../../errors/result_codes.ts";

/** The limit for one connection. A statement on a table with generated columns takes tens of KiB. */
export const MOST_STATEMENTS = 256;
/** Statements are evicted many at a time, because each eviction costs a garbage collection. */
const EVICTED_AT_ONCE = 64;
/** The runtime keeps some bytes for each iteration until the statement is freed. */
const MOST_ITERATIONS = 10_000;

type RowForm = "objects" | "arrays" | "bigints" | "bigint arrays";
type StatementCache = Map<string, CacheEntry>;

interface CacheEntry {
  readonly statement: StatementSync;
  lastUse: number;
  iterations: number;
}

const caches = new WeakMap<DatabaseSync, StatementCache>();
const withEndFunction = new WeakSet<DatabaseSync>();
let uses = 0;
let reachedEnd = false;

/**
 * Returns the connection's statement for `sql`, which is prepared at its first use. All callers with
 * the same text share it, so none may change its options.
 */
export function cached(
  database: DatabaseSync,
  sql: string,
  form: RowForm = "objects",
): StatementSync {
  return entryOf(database, `${form} ${sql}`, () => prepare(database, sql, form)).statement;
}

/**
 * Yields the rows of a SELECT one at a time. Use it instead of the runtime's iterator, which takes
 * any error, such as a damaged page, for the end of the rows.
 *
 * @throws Error if SQLite stopped before the last row
 */
export function* iterate<Row = Record<string, SQLOutputValue>>(
  database: DatabaseSync,
  select: string,
  values: readonly SQLInputValue[] = [],
  form: RowForm = "objects",
): Generator<Row, void> {
  const key = `each ${form} ${select}`;
  const entry = entryOf(database, key, () => prepare(database, withEnd(database, select), form));
  const rows = entry.statement.iterate(...values);
  // Another iteration of the same text may begin meanwhile, and needs a statement of its own.
  const cache = caches.get(database)!;
  cache.delete(key);
  let count = 0;
  try {
    for (;; count++) {
      reachedEnd = false;
      const { done, value } = rows.next();
      if (done) break;
      yield value as Row;
    }
  } finally {
    rows.return!();
    if (++entry.iterations < MOST_ITERATIONS) cache.set(key, entry);
  }
  if (reachedEnd) return;
  // `get` throws the error that the iterator dropped, if it happens again.
  prepare(database, `${inOrder(select)} LIMIT 1 OFFSET ${count}`, form).get(...values);
  throw Object.assign(new Error(`a read failed after ${count} rows`), {
    errcode: SQLITE_IOERR,
    mayPass: true,
  });
}

/** Extends a SELECT so that SQLite sets `reachedEnd` after the last row. */
function withEnd(database: DatabaseSync, select: string): string {
  if (!withEndFunction.has(database)) {
    database.function("saguin_end", () => {
      reachedEnd = true;
      return 0;
    });
    withEndFunction.add(database);
  }
  const nulls = database.prepare(select).columns().map(() => "NULL");
  return `${inOrder(select)} UNION ALL SELECT ${nulls} WHERE saguin_end()`;
}

/** SQLite may ignore the ORDER BY of a subquery that has no LIMIT. */
function inOrder(select: string): string {
  return `SELECT * FROM (${select}${/\sLIMIT [^()]+$/.test(select) ? "" : " LIMIT -1"})`;
}

function entryOf(database: DatabaseSync, key: string, create: () => StatementSync): CacheEntry {
  let cache = caches.get(database);
  if (cache === undefined) caches.set(database, cache = new Map());
  let entry = cache.get(key);
  if (entry === undefined) {
    if (cache.size >= MOST_STATEMENTS) {
      evictOldest(cache);
      collectGarbage();
    }
    cache.set(key, entry = { statement: create(), lastUse: 0, iterations: 0 });
  }
  entry.lastUse = ++uses;
  return entry;
}

function prepare(database: DatabaseSync, sql: string, form: RowForm): StatementSync {
  const statement = form.endsWith("arrays") ? arraysOf(database, sql) : database.prepare(sql);
  if (form.startsWith("bigint")) statement.setReadBigInts(true);
  return statement;
}

function evictOldest(cache: StatementCache): void {
  const byAge = [...cache].sort(([, a], [, b]) => a.lastUse - b.lastUse);
  for (const [key] of byAge.slice(0, EVICTED_AT_ONCE)) cache.delete(key);
}

/** Prepares a statement that returns rows as arrays, which is faster than objects. */
export function arraysOf(database: DatabaseSync, sql: string): StatementSync {
  const statement = database.prepare(sql);
  // The runtime has this method, but its type declarations do not list it yet.
  (statement as StatementSync & { setReturnArrays(on: boolean): void }).setReturnArrays(true);
  return statement;
}

/** Like `arraysOf`, for rows with times in nanoseconds, which do not fit a Number. */
export function bigIntArraysOf(database: DatabaseSync, sql: string): StatementSync {
  return prepare(database, sql, "bigint arrays");
}
