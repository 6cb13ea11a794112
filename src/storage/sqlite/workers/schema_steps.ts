import type { Step } from "./upgrade.ts";

/**
 * Every version of the schema since the first that was released. The names of new tables and indexes
 * begin with `saguin_`: any other may be that of somebody's ingest table.
 */
export const SCHEMA_STEPS: readonly Step[] = [{
  to: 21,
  changes: [
    {
      what: "versions of optional tables",
      statements: [
        `CREATE TABLE saguin_parts (
    name TEXT NOT NULL PRIMARY KEY,
    version INTEGER NOT NULL
) STRICT, WITHOUT ROWID`,
      ],
    },
    {
      what: "index of records",
      // Its rows are made after the step, in transactions of their own.
      writes:
        "SELECT 8 * total(next - floor) FROM channels WHERE kind = 'append' AND name <> '$saguin/broadcast'",
      statements: [
        `CREATE TABLE saguin_segments (
    channel TEXT NOT NULL,
    segment INTEGER NOT NULL,
    newest INTEGER NOT NULL,
    levels BLOB NOT NULL
) STRICT`,
        "CREATE INDEX saguin_segments_in_order ON saguin_segments (channel, segment, newest)",
      ],
    },
  ],
}];
