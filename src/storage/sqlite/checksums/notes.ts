/**
 * Gives checksums to the notes that an upgrade or a salvage has left without one. There can be many, so
 * this takes small transactions, and a mark in `saguin_parts` lets the next start go on after a kill or on
 * a full disk.
 */
import type { DatabaseSync } from "node:sqlite";
import { holdsNotes, IMPORTED_LINE_NOTES, USER_NOTES } from "../../notes/rows.ts";
import { cached } from "../workers/connection/statements.ts";
import { UNSUMMED_NOTES } from "./columns.ts";
import { valueChecksumSql } from "./tables.ts";

/** Each note may lie on a page of its own, and all those must fit into the smallest log. */
const NOTES_AT_ONCE = 16;

export interface SummingStep {
  /** True if it may use the space that a full database keeps back from publishes. */
  readonly usesReserve: boolean;
  run(): void;
}

/** Yields the work of one transaction after another. The users come first. */
export function* summingNotes(database: DatabaseSync): Generator<SummingStep> {
  if (!database.prepare(`SELECT 1 FROM saguin_parts WHERE name = '${UNSUMMED_NOTES}'`).get()) {
    return;
  }
  // The notes of imported lines are left out, since they grow with the number of messages.
  const others = database.prepare("SELECT name FROM channels WHERE kind = 'latest' AND name <> ?")
    .all(USER_NOTES).map(({ name }) => `${name}`)
    .filter((name) => holdsNotes(name) && name !== IMPORTED_LINE_NOTES);
  // In this order, a page is written once and not for each of its notes.
  const select = cached(
    database,
    "SELECT rowid FROM latest_values WHERE channel IN (SELECT value FROM json_each(?)) ORDER BY +rowid",
    "bigint arrays",
  );
  const update = database.prepare(
    `UPDATE latest_values SET ${valueChecksumSql(database)} WHERE rowid = ? AND checksum IS NULL`,
  );
  for (const [stores, usesReserve] of [[[USER_NOTES], true], [others, false]] as const) {
    const ids = select.all(JSON.stringify(stores)).flat() as unknown as bigint[];
    for (let at = 0; at < ids.length; at += NOTES_AT_ONCE) {
      const some = ids.slice(at, at + NOTES_AT_ONCE);
      yield { usesReserve, run: () => some.forEach((id) => update.run(id)) };
    }
  }
  const unmark = database.prepare(`DELETE FROM saguin_parts WHERE name = '${UNSUMMED_NOTES}'`);
  yield { usesReserve: true, run: () => unmark.run() };
}
