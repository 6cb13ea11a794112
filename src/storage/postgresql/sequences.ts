/**
 * Corrects sequences that lag behind their tables. Logical replication copies rows but not
 * sequences, so a copy of the schema would give out the numbers of its rows again.
 */
import { quoted } from "../../config/ingest_names.ts";
import type { Statement } from "./statement.ts";

/**
 * Returns a statement that raises a column's sequence to the column's highest value. The statement
 * never lowers a sequence.
 * @param least SQL for a number that counts as used, although no row may have it
 * @param owner the table that has the sequence, if `table` is a view
 */
function catchUp(table: string, column: string, least = "0", owner = table): Statement {
  return [
    `SELECT setval(name, greatest(used, nextval(name) - 1))
    FROM (SELECT pg_get_serial_sequence(to_regclass(quote_ident($1))::text, '${column}')::regclass,
      greatest((SELECT max(${column}) FROM ${quoted(table)}), ${least})) AS found (name, used)
    WHERE used > coalesce(pg_sequence_last_value(name), 0)`,
    owner,
  ];
}

/** Corrects the sequence that keeps the subscriptions of a session in order. */
export const CATCH_UP_SUBSCRIPTIONS = catchUp("saguin_subscriptions", "place");

/**
 * Returns a statement that corrects the row ids of an ingest table or a rollup. Retention may have
 * deleted rows that a rollup has counted. The rollup would skip new rows with the same ids.
 * @param owner the table that has the sequence, if `table` is a view
 */
export function catchUpIds(table: string, owner = table): Statement {
  const counted = "(SELECT max(up_to) FROM saguin_rollups WHERE definition::json ->> 'of' = $1)";
  return catchUp(table, "_id", counted, owner);
}
