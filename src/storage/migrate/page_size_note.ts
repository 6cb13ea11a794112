/**
 * Keeps the page size of a SQLite database while its data is in snapshots or in PostgreSQL. A
 * migration back to SQLite then creates a database with the same page size. The default size needs
 * no note.
 */
import type { DatabaseSync } from "node:sqlite";
import { PAGE_SIZE } from "../sqlite/page_size.ts";
import { pragma } from "../sqlite/workers/connection.ts";

/** The file in a snapshot directory that holds the note. PostgreSQL has it as a table's comment. */
export const NOTE_FILE = "saguin.page_size";

/** Returns the note for a database, or undefined if the database has the default page size. */
export function pageSizeNote(database: DatabaseSync): string | undefined {
  const size = Number(pragma(database, "page_size").page_size);
  return size === PAGE_SIZE ? undefined : `Migrated from SQLite with page_size ${size}`;
}

/** Returns the page size that a note names, or the default size if there is no such note. */
export function notedPageSize(note: string | null | undefined): number {
  return Number(/page_size (\d+)/.exec(note ?? "")?.[1] ?? PAGE_SIZE);
}
