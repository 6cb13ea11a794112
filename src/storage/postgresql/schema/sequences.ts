/**
 * Advances PostgreSQL sequences that are behind the ids in their tables. Logical replication copies
 * rows but not sequences, so a replicated schema would otherwise reuse existing ids.
 */
import { quoted } from "../../../config/ingest/names.ts";
import type { Statement } from "../client/statement.ts";

/**
 * Returns a statement that advances a column's PostgreSQL sequence to the column's highest value.
 * It never moves the sequence back.
 * @param least an SQL expression. The sequence is advanced at least to this value.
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

/** The numbers in `place` keep a session's subscriptions in order. */
export const CATCH_UP_SUBSCRIPTIONS = catchUp("saguin_subscriptions", "place");

/**
 * A rollup remembers the highest id that it has counted, and ignores new rows up to that id. So the
 * sequence is advanced at least to that id too, even if the row was deleted.
 * @param owner the table that has the sequence, if `table` is a view
 */
export function catchUpIds(table: string, owner = table): Statement {
  const counted = "(SELECT max(up_to) FROM saguin_rollups WHERE definition::json ->> 'of' = $1)";
  return catchUp(table, "_id", counted, owner);
}
