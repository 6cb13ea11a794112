/**
 * Keeps lookups fast for rows that every commit updates.
 *
 * Each update creates a new version of a row. PostgreSQL keeps the old versions while an older
 * snapshot is open, for example during `pg_dump`. If all versions had the same primary key, a
 * lookup would visit them all.
 *
 * So the primary key ends with a counter, `generation`, which an update occasionally increments.
 * Most old versions then have a lower key than the current version. A lookup reads the index from
 * the highest key, and finds the current version after only a few old ones.
 */

/**
 * A row's counter `generation` is incremented once in this many updates, on average. Each
 * increment adds an index entry. An increment on every update would leave too many entries for
 * vacuum to remove.
 */
const UPDATES_PER_GENERATION = 32;

export const GENERATION = "generation bigint NOT NULL DEFAULT 0";

/**
 * Returns a subquery that selects `columns` of the current version of one row.
 * @param key the SQL condition on the first column of the primary key
 */
export function current(table: string, key: string, columns: string): string {
  return `(SELECT ${columns} FROM ${table} WHERE ${key} ORDER BY generation DESC LIMIT 1)`;
}

/**
 * Returns an UPDATE of the row that `key` selects. The SQL ends in its WHERE clause, so the caller
 * can add conditions.
 * @param key an SQL condition that identifies the row, such as `name = $1`. It covers the first
 *   column of the primary key. This function adds the condition on the other key column,
 *   `generation`.
 * @param from an optional FROM clause with more tables for `assignments`
 */
export function updateCurrent(table: string, key: string, assignments: string, from = ""): string {
  return `UPDATE ${table} SET ${assignments},
    generation = generation + (random() * ${UPDATES_PER_GENERATION} < 1)::int ${from}
    WHERE ${key} AND generation = ${current(table, key, "generation")}`;
}

/** `name` is the SQL expression for the channel's name. */
export function ofChannel(columns: string, name = "$1"): string {
  return current("channels", `name = ${name}`, columns);
}

/** The SQL parameter `$1` is the channel's name. */
export function updateChannel(assignments: string, from = ""): string {
  return updateCurrent("channels", "name = $1", assignments, from);
}
