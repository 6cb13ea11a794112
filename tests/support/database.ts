import { DatabaseSync, type DatabaseSyncOptions } from "node:sqlite";
import { ANSWER_MS } from "./wait.ts";

/** Opens a SQLite file as another program does: it waits while a broker holds a lock. */
export function openDatabase(path: string, options: DatabaseSyncOptions = {}): DatabaseSync {
  return new DatabaseSync(path, { timeout: ANSWER_MS, ...options });
}

/** Makes the messages look as if release 0.4.0 had stored them, so that a test can change them. */
export function forgetChecksums(database: DatabaseSync): void {
  const tables = database.prepare(
    "SELECT t.name FROM sqlite_schema t, pragma_table_info(t.name) c WHERE c.name = 'checksum'",
  ).all();
  for (const { name } of tables) database.exec(`UPDATE ${name} SET checksum = NULL`);
}

/** Zeroes the middle one of a table's leaf pages, or of the pages that its long rows continue on. */
export function zeroPage(path: string, table: string, kind: "leaf" | "overflow" = "leaf"): void {
  const database = openDatabase(path);
  // Each overflow page but the last of its row names the next one, so only their loss is noticed.
  const pages = database.prepare(
    "SELECT pageno, pgsize FROM dbstat WHERE name = ? AND pagetype = ? AND " +
      "(pagetype = 'leaf' OR path GLOB '*+000000') ORDER BY path",
  ).all(table, kind) as { pageno: number; pgsize: number }[];
  database.close();
  const { pageno, pgsize } = pages[pages.length >> 1];
  using file = Deno.openSync(path, { write: true });
  file.seekSync((pageno - 1) * pgsize, Deno.SeekMode.Start);
  file.writeSync(new Uint8Array(pgsize));
}

interface StoredPage {
  readonly at: number;
  readonly length: number;
}

/** Returns the pages of a table or index, its root first. */
export function pagesOf(path: string, tree: string): StoredPage[] {
  using database = openDatabase(path);
  return database.prepare(
    "SELECT pgoffset AS at, pgsize AS length FROM dbstat WHERE name = ? ORDER BY path",
  ).all(tree) as unknown as StoredPage[];
}

/** Gives a page the content that it has in `older`. Returns false if that changes nothing. */
export function putBack(path: string, older: Uint8Array, { at, length }: StoredPage): boolean {
  const [bytes, page] = [Deno.readFileSync(path), older.subarray(at, at + length)];
  if (page.every((byte, i) => byte === bytes[at + i])) return false;
  bytes.set(page, at);
  Deno.writeFileSync(path, bytes);
  return true;
}
