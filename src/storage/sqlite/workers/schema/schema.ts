import type { DatabaseSync } from "node:sqlite";
import type { StoreKind } from "../../../contract.ts";
import { groupStartPositions } from "../../../sessions/readers.ts";
import { SCHEMA_STEPS } from "./schema_steps.ts";
import { atomically, runSteps, type Upgrading, versionAfter } from "./upgrade.ts";

/** The schema version of the first release, which is the oldest that this broker reads. */
export const OLDEST_SCHEMA = 20;

export const SCHEMA_VERSION = versionAfter(OLDEST_SCHEMA, SCHEMA_STEPS);

/** From this version on, the checks of a start can read a file before its upgrade. */
export const CHECKED_SCHEMA = 22;

const MESSAGE_DDL = `message_id TEXT NOT NULL,
    timestamp INTEGER NOT NULL,
    headers TEXT,
    props TEXT,
    payload BLOB NOT NULL,
    retain INTEGER NOT NULL,
    bridge TEXT,
    client TEXT,
    qos INTEGER NOT NULL`;

/**
 * The statements that create the tables of the oldest schema version. A new database runs these
 * first, and then the upgrades to later versions.
 *
 * Tables with payloads are ordinary rowid tables, because a commit then appends all new rows at one
 * place. A WITHOUT ROWID table would change one page per channel. In a test with 32 channels and
 * batches of 64, rowid tables were twice as fast and wrote half the bytes. They also avoid overflow
 * pages for a message that fits on one page.
 *
 * Small rows that change often are in WITHOUT ROWID tables, where an update changes only one page.
 */
const TABLES = `
CREATE TABLE meta (
    created_by TEXT NOT NULL,
    created_at INTEGER NOT NULL
) STRICT;
CREATE TABLE channels (
    name TEXT NOT NULL PRIMARY KEY,
    kind TEXT NOT NULL,
    next INTEGER NOT NULL,
    floor INTEGER NOT NULL,
    bytes INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
CREATE TABLE records (
    channel TEXT NOT NULL,
    offset INTEGER NOT NULL,
    topic TEXT NOT NULL,
    ${MESSAGE_DDL},
    group_copy INTEGER NOT NULL,
    only_for TEXT,
    PRIMARY KEY (channel, offset)
) STRICT;
CREATE TABLE latest_values (
    channel TEXT NOT NULL,
    topic TEXT NOT NULL,
    offset INTEGER NOT NULL,
    ${MESSAGE_DDL},
    PRIMARY KEY (channel, topic)
) STRICT;
CREATE TABLE queue_items (
    channel TEXT NOT NULL,
    offset INTEGER NOT NULL,
    attempts INTEGER NOT NULL,
    first_delivered INTEGER NOT NULL,
    last_delivered INTEGER NOT NULL,
    topic TEXT NOT NULL,
    ${MESSAGE_DDL},
    PRIMARY KEY (channel, offset)
) STRICT;
CREATE TABLE positions (
    channel TEXT NOT NULL,
    reader TEXT NOT NULL,
    offset INTEGER NOT NULL,
    expiry INTEGER NOT NULL,
    last_seen INTEGER NOT NULL,
    PRIMARY KEY (channel, reader)
) STRICT, WITHOUT ROWID;
CREATE TABLE held_publishes (
    channel TEXT NOT NULL,
    client TEXT NOT NULL,
    packet INTEGER NOT NULL,
    held_at INTEGER NOT NULL,
    topic TEXT NOT NULL,
    ${MESSAGE_DDL.replace("\n    client TEXT,", "")},
    PRIMARY KEY (channel, client, packet)
) STRICT;
CREATE TABLE sessions (
    client TEXT NOT NULL PRIMARY KEY,
    expiry INTEGER NOT NULL,
    away_since INTEGER NOT NULL,
    subscriptions TEXT NOT NULL,
    window INTEGER NOT NULL,
    will TEXT,
    will_due INTEGER NOT NULL
) STRICT;
CREATE TABLE session_inflight (
    client TEXT NOT NULL,
    packet INTEGER NOT NULL,
    offset INTEGER NOT NULL,
    qos INTEGER NOT NULL,
    state TEXT NOT NULL,
    share_group TEXT,
    PRIMARY KEY (client, packet)
) STRICT, WITHOUT ROWID;
CREATE TABLE share_groups (
    name TEXT NOT NULL PRIMARY KEY,
    cursor INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
CREATE TABLE share_returned (
    share_group TEXT NOT NULL,
    offset INTEGER NOT NULL,
    PRIMARY KEY (share_group, offset)
) STRICT, WITHOUT ROWID;
`;

/**
 * Returns the names of the broker's tables in a given schema version. Any other table in the file
 * belongs to the user.
 */
export function tableNames(version: number): string[] {
  const later = SCHEMA_STEPS.filter(({ to }) => to <= version)
    .flatMap(({ changes }) => changes.flatMap(({ statements }) => statements));
  const names = new Set<string>();
  for (
    const [, verb, name] of [TABLES, ...later].join("\n").matchAll(/^(CREATE|DROP) TABLE (\w+)/gm)
  ) {
    if (verb === "CREATE") names.add(name);
    else names.delete(name);
  }
  return [...names];
}

export const TABLE_NAMES: readonly string[] = tableNames(SCHEMA_VERSION);

/**
 * If a stored CREATE statement is the broker's `own` with changed bytes, or ends at a byte that has become
 * zero, returns what it was. One of another version, or with a column of the user's, has another length.
 */
export function ungarbledDefinition(stored: string, own: string | undefined): string | undefined {
  if (own === undefined) return undefined;
  // Most files of version 22 lack this column.
  const forms = [own, own.replace(", filter_progress TEXT", "")];
  if (forms.includes(stored)) return undefined;
  return forms.find((form) => stored.length === form.length || form.startsWith(stored));
}

/** One transaction creates everything, so a crash cannot leave half a schema. */
export function createSchema(database: DatabaseSync, revision: string, now: bigint): void {
  // This time tells databases apart, and a board without a clock can show the same millisecond at
  // every start. So the nanoseconds are random.
  const createdAt = now + BigInt(1 + Math.floor(Math.random() * 999_999));
  atomically(database, () => {
    createOldestTables(database);
    database.prepare("INSERT INTO meta VALUES (?, ?)").run(revision, createdAt);
    upgradeSchema(database, OLDEST_SCHEMA, undefined);
  });
}

export function createOldestTables(database: DatabaseSync): void {
  for (const statement of TABLES.split(";\n")) {
    if (statement.trim() !== "") database.prepare(statement).run();
  }
}

export function upgradeSchema(
  database: DatabaseSync,
  from: number,
  upgrading: Upgrading | undefined,
): void {
  runSteps(database, SCHEMA_STEPS, from, upgrading);
  if (from === OLDEST_SCHEMA) storeGroupStarts(database);
  database.prepare(`PRAGMA user_version=${SCHEMA_VERSION}`).run();
}

/**
 * Records the current end of each `append` channel, so that new shared subscriptions never start
 * before that point. Call this only when upgrading from the oldest schema version.
 *
 * That version did not store how far the shared subscriptions of clean sessions had read. After the
 * upgrade, they would look like new subscriptions and could get old messages again.
 */
function storeGroupStarts(database: DatabaseSync): void {
  const channels = database.prepare("SELECT name, kind, next, floor FROM channels")
    .all() as { name: string; kind: StoreKind; next: number; floor: number }[];
  const insert = database.prepare(
    "INSERT INTO positions (channel, reader, offset, expiry, last_seen) VALUES (?, ?, ?, ?, ?)",
  );
  for (const channel of channels) {
    for (const { reader, offset, expiry, lastSeen } of groupStartPositions(channel)) {
      insert.run(channel.name, reader, offset, expiry, lastSeen);
    }
  }
}

export function schemaVersion(database: DatabaseSync): number {
  return Number(database.prepare("PRAGMA user_version").get()!.user_version);
}

/**
 * Returns undefined if this broker can read the database, and `"new"` if the database is empty. In
 * all other cases returns an error text, to which the caller adds the path.
 */
export function schemaFault(database: DatabaseSync): "new" | string | undefined {
  const version = schemaVersion(database);
  if (version >= OLDEST_SCHEMA && version <= SCHEMA_VERSION) return undefined;
  const reads = `this broker reads version ${OLDEST_SCHEMA} to ${SCHEMA_VERSION}`;
  if (version !== 0) {
    const advice = version > SCHEMA_VERSION
      ? ": start the newer saguin that wrote it, or restore a backup from before its upgrade"
      : "";
    return `schema version ${version} (${creator(database)}); ${reads}${advice}`;
  }
  const tables = Number(database.prepare("SELECT count(*) AS n FROM sqlite_schema").get()!.n);
  return tables === 0 ? "new" : `holds tables and states no schema version; ${reads}`;
}

function creator(database: DatabaseSync): string {
  try {
    const meta = database.prepare(
      "SELECT created_by AS revision, CAST(created_at / 1000000 AS INTEGER) AS ms FROM meta",
    ).get();
    if (meta === undefined) return "creator unknown";
    const revision = String(meta.revision).slice(0, 12);
    return `created by saguin ${revision} at ${rfc3339(Number(meta.ms))}`;
  } catch {
    // The version number is another program's, since the `meta` table is missing or different.
    return "not created by saguin";
  }
}

function rfc3339(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d{3}Z$/, "Z");
}

/**
 * Returns the SQL column expression for the offsets that a consumer has acknowledged out of order.
 * Before schema version 21, the column `beyond` does not exist, and the expression is NULL.
 */
export function rangesColumn(database: DatabaseSync): string {
  return schemaVersion(database) >= 21 ? "beyond" : "NULL AS beyond";
}
