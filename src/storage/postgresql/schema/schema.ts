/**
 * Defines the broker's tables in PostgreSQL. Table and column names follow those of the SQLite
 * storage.
 */
import { ddl } from "./ddl.ts";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import { POSTGRESQL_STEPS } from "./schema_steps.ts";
import { rowsOf, type Runner, type Statement } from "../client/statement.ts";
import { FLOWING, KEY, REWRITTEN, type TableDefinition } from "./table_settings.ts";

export const SCHEMA_VERSION = POSTGRESQL_STEPS.at(-1)!.to;

/**
 * The ids of the PostgreSQL advisory locks that the broker uses. PostgreSQL identifies a lock by
 * two integers. The broker passes one of these ids and the OID of its schema.
 */
export const Lock = { Creation: 0x73616700, Owner: 0x73616701, Writer: 0x73616702 } as const;

/**
 * `size` is the number of bytes that count against the channel's limits. It is stored so that
 * deleting a message does not require parsing its headers.
 */
const MESSAGE = `topic ${KEY}, message_id text NOT NULL, timestamp bigint NOT NULL, headers text,
  props text, payload bytea NOT NULL, retain smallint NOT NULL, bridge text, client text COLLATE "C",
  qos smallint NOT NULL, size integer NOT NULL`;

/** The data tables of schema version 1. Later changes are in `schema_steps.ts`. */
const FIRST_TABLES: Readonly<Record<string, TableDefinition>> = {
  // A queue's number of messages and size are stored too, so that a standby broker need not count
  // rows when it takes over.
  channels: [
    `name ${KEY}, kind text NOT NULL, next bigint NOT NULL DEFAULT 1, floor bigint NOT NULL DEFAULT 1,
    bytes bigint NOT NULL DEFAULT 0, entries bigint NOT NULL DEFAULT 0`,
    "name",
    REWRITTEN,
  ],
  // The messages of `append` channels. The table has only its primary key index, so a publish
  // updates one index. Lookups by topic and time use the table `saguin_segments`.
  records: [
    `channel ${KEY}, "offset" bigint, ${MESSAGE}, group_copy smallint NOT NULL, only_for text`,
    'channel, "offset"',
    FLOWING,
  ],
  latest_values: [
    `channel ${KEY}, "offset" bigint NOT NULL, ${MESSAGE}`,
    "channel, topic",
    REWRITTEN,
  ],
  queue_items: [
    `channel ${KEY}, "offset" bigint, attempts bigint NOT NULL DEFAULT 0,
    first_delivered bigint NOT NULL DEFAULT 0, last_delivered bigint NOT NULL DEFAULT 0, ${MESSAGE}`,
    'channel, "offset"',
    REWRITTEN,
  ],
  positions: [
    `channel ${KEY}, reader ${KEY}, "offset" bigint NOT NULL, expiry bigint NOT NULL,
    last_seen bigint NOT NULL, beyond text`,
    "channel, reader",
    REWRITTEN,
  ],
  held_publishes: [
    `channel ${KEY}, packet integer, held_at bigint NOT NULL, ${MESSAGE}`,
    "channel, client, packet",
    FLOWING,
  ],
  sessions: [
    `client ${KEY}, expiry bigint NOT NULL, away_since bigint NOT NULL, "window" integer NOT NULL,
    will text, will_due bigint NOT NULL, login text`,
    "client",
    REWRITTEN,
  ],
  saguin_subscriptions: [
    `client ${KEY}, filter ${KEY}, place bigserial, options text NOT NULL`,
    "client, filter",
    REWRITTEN,
  ],
  session_inflight: [
    `client ${KEY}, packet integer, "offset" bigint NOT NULL, qos smallint NOT NULL,
    state text NOT NULL, share_group text`,
    "client, packet",
    REWRITTEN,
  ],
  share_groups: [`name ${KEY}, cursor bigint NOT NULL`, "name", REWRITTEN],
  share_returned: [`share_group ${KEY}, "offset" bigint`, 'share_group, "offset"', FLOWING],
  saguin_segments: [
    `channel ${KEY}, segment bigint, newest bigint NOT NULL, levels bytea NOT NULL`,
    "channel, segment",
    FLOWING,
  ],
  amqp_exchange: [
    `name ${KEY}, type text NOT NULL, auto_delete smallint NOT NULL, args bytea NOT NULL,
    declared_by text, internal smallint NOT NULL`,
    "name",
    FLOWING,
  ],
  amqp_queue: [
    `id bigint, name ${KEY} UNIQUE, auto_delete smallint NOT NULL, args bytea NOT NULL,
    dropped bigint NOT NULL DEFAULT 0, declared_by text`,
    "id",
    REWRITTEN,
  ],
  amqp_bind: [
    `exchange ${KEY}, queue_id bigint REFERENCES amqp_queue ON DELETE CASCADE, rkey ${KEY},
    args bytea, bound_by text`,
    "queue_id, exchange, rkey, args",
    FLOWING,
  ],
  saguin_amqp_exchange_bind: [
    `exchange ${KEY}, destination ${KEY}, rkey ${KEY}, args bytea, bound_by text`,
    "exchange, destination, rkey, args",
    FLOWING,
  ],
  // `queue_id` has no foreign key, because checking it would cost a query for each message.
  amqp_msg: [
    `queue_id bigint, seq bigint, exchange text NOT NULL, rkey text NOT NULL, props bytea NOT NULL,
    body bytea NOT NULL, priority smallint NOT NULL, ttl_ms bigint, enqueued_at bigint NOT NULL,
    deliveries bigint NOT NULL DEFAULT 0`,
    "queue_id, seq",
    FLOWING,
  ],
};

/**
 * The tables that hold the broker's data, such as messages and sessions. A migration to other
 * storage copies these tables.
 */
export const TABLES: Readonly<Record<string, TableDefinition>> = Object.assign(
  {},
  FIRST_TABLES,
  ...POSTGRESQL_STEPS.map(({ tables }) => tables),
);

/** The tables that describe the schema itself, such as its version and its owner. */
const HOUSEKEEPING: Readonly<Record<string, TableDefinition>> = {
  meta: [
    "created_by text NOT NULL, created_at bigint NOT NULL, version integer",
    "version",
    FLOWING,
  ],
  // One row that identifies the only broker that may write (`owner`), and the sequence number of
  // that broker's last transaction (`mark`).
  saguin_owner: ["owner bigint, mark bigint NOT NULL", "owner", REWRITTEN],
  // One row for the heartbeat of the active broker. It is separate from the row that each
  // transaction updates, so that a slow transaction does not block the heartbeat.
  saguin_lease: [
    "owner bigint, beat bigint NOT NULL, lease_ms integer NOT NULL, holder text NOT NULL",
    "owner",
    REWRITTEN,
  ],
  // The columns that the broker has added to ingest tables. A new column is filled in the
  // background, and rows with an id up to `unfilled` do not have their value yet.
  saguin_columns: [
    `of_table ${KEY}, name ${KEY}, definition text NOT NULL, unfilled bigint NOT NULL`,
    "of_table, name",
    REWRITTEN,
  ],
  saguin_rollups: [
    `name ${KEY}, definition text NOT NULL, up_to bigint NOT NULL, since bigint`,
    "name",
    REWRITTEN,
  ],
  // Bytes used by each table. Each database session has its own row, so that a user's uncommitted
  // DELETE does not block the broker.
  saguin_usage: [`name ${KEY}, session integer, bytes bigint NOT NULL`, "name, session", REWRITTEN],
};

const REST = [
  // An index for checking whether a shared subscription has another member.
  ddl(
    "CREATE",
    "INDEX",
    "saguin_group_members",
    "ON saguin_subscriptions (filter) WHERE filter ^@ '$share/'",
  ),
  // An index for finding messages by time. It lets the search skip the rows of `saguin_segments`,
  // which hold kilobytes of topic hashes each.
  ddl(
    "CREATE",
    "INDEX",
    "saguin_segments_in_order",
    "ON saguin_segments (channel, segment, newest)",
  ),
  // Turns off compression for the column `levels`, which holds topic hashes that do not compress.
  ddl("ALTER", "TABLE", "saguin_segments", "ALTER levels SET STORAGE EXTERNAL"),
  `CREATE FUNCTION saguin_raise(code text, sentence text) RETURNS integer LANGUAGE plpgsql
    AS 'BEGIN RAISE USING ERRCODE = code, MESSAGE = sentence; END'`,
  "INSERT INTO saguin_owner VALUES (0, 0)",
  "INSERT INTO saguin_lease VALUES (0, 0, 0, '')",
];

/**
 * Returns true if the broker's tables exist.
 * @throws Error if a newer broker created them
 */
export async function hasTables(runner: Runner): Promise<boolean> {
  return await storedVersion(runner) > 0;
}

/**
 * Returns the version of the broker's tables, or 0 if they do not exist.
 * @throws Error if a newer broker created them
 */
export async function storedVersion(runner: Runner): Promise<number> {
  const [[there]] = await rowsOf(runner, "SELECT to_regclass('saguin_owner') IS NOT NULL");
  if (!there) return 0;
  const [[version, creator]] = await rowsOf(runner, "SELECT version, created_by FROM meta");
  if (version <= SCHEMA_VERSION) return version;
  throw new Error(
    `schema version ${version} (created by saguin ${creator}); this broker reads version ` +
      `${SCHEMA_VERSION}: start the newer saguin that wrote it`,
  );
}

/**
 * Creates the schema and its tables in one transaction if they are missing. Two brokers may call
 * this at the same time. Returns the version of the tables.
 * @param further statements for the same transaction
 */
export async function ensureTables(
  runner: Runner,
  schema: string,
  revision: string,
  now: Nanoseconds,
  further: readonly Statement[] = [],
): Promise<number> {
  const found = await storedVersion(runner);
  if (found > 0) return found;
  await rowsOf(runner, `SELECT pg_advisory_lock(${Lock.Creation}, 0)`);
  if (!await hasTables(runner)) {
    // CREATE SCHEMA IF NOT EXISTS requires permission to create schemas, which the owner of an
    // existing schema may not have.
    const [usable] = await rowsOf(
      runner,
      "SELECT has_schema_privilege(oid, 'USAGE') FROM pg_namespace WHERE nspname = $1",
      schema,
    );
    if (usable?.[0] === false) {
      throw new Error("permission denied; grant the user USAGE and CREATE on the schema");
    }
    await runner.run([
      ...usable ? [] : [[`CREATE SCHEMA "${schema}"`] as Statement],
      ...stepsAfter(0),
      ["INSERT INTO meta VALUES ($1, $2, $3)", revision, now, SCHEMA_VERSION],
      ...further,
    ]);
  }
  await rowsOf(runner, `SELECT pg_advisory_unlock(${Lock.Creation}, 0)`);
  return await storedVersion(runner);
}

function createTables(tables: Readonly<Record<string, TableDefinition>>): Statement[] {
  return Object.entries(tables).map(([name, [columns, key, settings]]) =>
    ddl("CREATE", "TABLE", name, `(${columns}, PRIMARY KEY (${key})) WITH (${settings})`)
  );
}

/** Version 0 is a schema without the broker's tables. */
export function stepsAfter(version: number, upTo = SCHEMA_VERSION): Statement[] {
  const first = { to: 1, tables: { ...FIRST_TABLES, ...HOUSEKEEPING }, statements: REST };
  return [first, ...POSTGRESQL_STEPS].filter(({ to }) => to > version && to <= upTo)
    .flatMap(({ tables, statements }) => [...createTables(tables), ...statements])
    .map((statement) => typeof statement === "string" ? [statement] : statement);
}

/**
 * Returns the writable columns of a table with their types, in table order. The result is empty if
 * the table does not exist.
 */
export async function columnTypes(runner: Runner, table: string): Promise<Map<string, string>> {
  const rows = await rowsOf(
    runner,
    `SELECT attname, atttypid::regtype::text FROM pg_attribute
    WHERE attrelid = to_regclass(quote_ident($1)) AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum`,
    table,
  );
  return new Map(rows.map(([name, type]) => [name, type]));
}

export const THIS_SCHEMA = "quote_ident(current_schema())::regnamespace::oid";

/**
 * Returns SQL (FROM and WHERE) that finds the other connections which hold the schema's advisory
 * lock `lock`.
 */
export function holdersOf(lock: number): string {
  return `FROM pg_locks WHERE locktype = 'advisory' AND granted AND classid = ${lock}
    AND objid = ${THIS_SCHEMA} AND pid <> pg_backend_pid()
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;
}
