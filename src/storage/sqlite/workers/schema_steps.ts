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
  ],
}];
