/**
 * Remembers a SQLite database's page size when its data is migrated to snapshots or PostgreSQL. A
 * migration back to SQLite then uses the same page size. The default size is not recorded.
 */
import type { DatabaseSync } from "node:sqlite";
import { PAGE_SIZE } from "../../sqlite/file/page_size.ts";
import { pragmaNumber } from "../../sqlite/workers/connection/connection.ts";

/** The note's file in a snapshot directory. PostgreSQL keeps it in a table comment. */
export const NOTE_FILE = "saguin.page_size";

/** Returns undefined if the database has the default page size. */
export function pageSizeNote(database: DatabaseSync): string | undefined {
  const size = pragmaNumber(database, "page_size");
  return size === PAGE_SIZE ? undefined : `Migrated from SQLite with page_size ${size}`;
}

/** Returns the default page size if the text names none. */
export function notedPageSize(note: string | null | undefined): number {
  return Number(/page_size (\d+)/.exec(note ?? "")?.[1] ?? PAGE_SIZE);
}
