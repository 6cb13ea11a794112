/**
 * The columns that hold checksums. A message that was stored before they existed has NULL in them, and is
 * served unchecked.
 */
import type { DatabaseSync } from "node:sqlite";
import { ERASED_TOPIC } from "../../logs/erased.ts";

export const MESSAGE_TABLES = [
  "records",
  "latest_values",
  "queue_items",
  "held_publishes",
  "amqp_msg",
] as const;

export type MessageTable = typeof MESSAGE_TABLES[number];

/** An erased record keeps the checksum of the message that it was. */
export const RECORD_CHECKSUM =
  `iif(topic = '${ERASED_TOPIC}' AND length(payload) = 0, NULL, checksum)`;

/**
 * Only rows from before schema 23 have a `checksum_offset`. If it is not their offset, the value was
 * replaced by a broker that knew no checksums. To clear those, an upgrade would have to read every value.
 */
export const VALUE_CHECKSUM = "iif(checksum_offset <> offset, NULL, checksum)";

/** This name is in `saguin_parts` while `notes.ts` has work to do. */
export const UNSUMMED_NOTES = "unsummed notes";

export const MARK_UNSUMMED_NOTES = `INSERT OR IGNORE INTO saguin_parts SELECT '${UNSUMMED_NOTES}', 1
  FROM channels WHERE name GLOB '$*' LIMIT 1`;

/** Returns SQL for the checksum of the shared AMQP body with the given id. */
export function bodyChecksumOf(id: string): string {
  return `(SELECT body_checksum FROM amqp_msg WHERE body_id = ${id} LIMIT 1)`;
}

/** A file that is read in an older schema may have none. */
export function hasChecksums(database: DatabaseSync, table: string): boolean {
  const select = "SELECT 1 FROM pragma_table_info(?) WHERE name = 'checksum'";
  return MESSAGE_TABLES.some((name) => name === table) &&
    database.prepare(select).get(table) !== undefined;
}
