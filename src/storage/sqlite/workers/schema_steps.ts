import type { Step } from "./upgrade.ts";

/**
 * Every version of the schema since the first that was released. The names of new tables and indexes
 * begin with `saguin_`: any other may be that of somebody's ingest table.
 */
export const SCHEMA_STEPS: readonly Step[] = [{
  to: 21,
  changes: [
    {
      what: "subscriptions as rows",
      writes: "SELECT 2 * total(length(subscriptions) + coalesce(length(will), 0) + " +
        "(1 + json_array_length(subscriptions)) * (length(client) + 32)) FROM sessions",
      statements: [
        `CREATE TABLE saguin_subscriptions (
    client TEXT NOT NULL,
    filter TEXT NOT NULL,
    place INTEGER NOT NULL,
    options TEXT NOT NULL,
    PRIMARY KEY (client, filter)
) STRICT, WITHOUT ROWID`,
        "INSERT INTO saguin_subscriptions SELECT client, value ->> 'filter', key, " +
        "json_remove(value, '$.filter') FROM sessions, json_each(subscriptions)",
        "CREATE INDEX saguin_group_members ON saguin_subscriptions (filter) " +
        "WHERE substr(filter, 1, 7) = '$share/'",
        // DROP COLUMN would fail in a file where somebody has left a view of a table that is gone.
        "CREATE TABLE saguin_moved AS SELECT client, expiry, away_since, window, will, will_due FROM sessions",
        "DROP TABLE sessions",
        `CREATE TABLE sessions (
    client TEXT NOT NULL PRIMARY KEY,
    expiry INTEGER NOT NULL,
    away_since INTEGER NOT NULL,
    window INTEGER NOT NULL,
    will TEXT,
    will_due INTEGER NOT NULL
) STRICT`,
        "INSERT INTO sessions SELECT * FROM saguin_moved",
        "DROP TABLE saguin_moved",
      ],
    },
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
      what: "acknowledgements beyond positions",
      statements: ["ALTER TABLE positions ADD COLUMN beyond TEXT"],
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
    { what: "whose a session is", statements: ["ALTER TABLE sessions ADD COLUMN login TEXT"] },
  ],
}];
