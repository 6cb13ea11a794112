import { UNSTAMP_PROGRESS } from "../../../database/columns/progress_column.ts";
import { MARK_UNSUMMED_NOTES } from "../../checksums/columns.ts";
import type { Step } from "./upgrade.ts";

/**
 * The upgrade steps for every schema version since the first release. New tables and indexes must
 * have names that begin with `saguin_`, because any other name may belong to a user's ingest table.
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
        // DROP COLUMN would fail if the file has a user's view that refers to a missing table.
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
      // The index rows are built after this step, in separate transactions.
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
}, {
  to: 22,
  changes: [
    // The tables do not change for this. An older broker would misread the new kinds of records.
    { what: "payloads that sessions share", statements: [] },
  ],
}, {
  to: 23,
  changes: [
    {
      // A file of version 22 may have any of these columns already.
      what: "checksums and the progress of filters",
      columns: {
        records: ["checksum INTEGER"],
        latest_values: ["checksum INTEGER", "checksum_offset INTEGER"],
        queue_items: ["checksum INTEGER"],
        held_publishes: ["checksum INTEGER"],
        positions: ["checksum INTEGER", "offset_copy INTEGER", "filter_progress TEXT"],
      },
      statements: [UNSTAMP_PROGRESS],
    },
    // The checksums are computed after this step, in separate transactions.
    { what: "checksums of notes", statements: [MARK_UNSUMMED_NOTES] },
  ],
}];
