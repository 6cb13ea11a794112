/**
 * The names of the columns, indexes and views that ingest creates in a database. Validation uses
 * them to find name conflicts.
 */

/** Returns the column name for a payload key. For example, `pos.lat` becomes `pos_lat`. */
export function columnName(key: string): string {
  return key.replaceAll(".", "_");
}

/** The columns every ingest table begins with. */
export const FIXED_COLUMNS: readonly string[] = [
  "_id",
  "_topic",
  "_received_at",
  "_message_id",
  "doc",
];

/** Quotes any name for use as an SQL identifier. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function topicIndex(table: string): string {
  return `${table}__tt`;
}

export function timeIndex(table: string): string {
  return `${table}__t`;
}

/**
 * Returns the name of a column's index. Columns named `t` or `tt` get a suffix, because the time
 * index and the topic index already use those names.
 */
export function columnIndex(table: string, key: string): string {
  const column = columnName(key);
  const name = `${table}__${column}`;
  const lower = column.toLowerCase();
  return lower === "t" || lower === "tt" ? `${name}_column` : name;
}

export function documentView(table: string): string {
  return `${table}_doc`;
}
