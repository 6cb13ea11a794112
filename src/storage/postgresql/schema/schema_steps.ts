/**
 * The upgrade steps of the PostgreSQL schema. A new schema is created in version 1 and then takes
 * the same steps as an old one. Never edit a step that has been released.
 */
import { ddl } from "./ddl.ts";
import { PROGRESS_COLUMN, UNSTAMP_PROGRESS } from "../../database/columns/progress_column.ts";
import { GENERATION } from "../bookkeeping/generations.ts";
import type { Statement } from "../client/statement.ts";
import { FLOWING, KEY, REWRITTEN, type TableDefinition } from "./table_settings.ts";

interface PostgresqlStep {
  readonly to: number;
  /**
   * The data tables that this schema upgrade step creates. They are copied by migrations and count
   * against the size limit `max_bytes`. Each name must begin with `saguin_`.
   */
  readonly tables: Readonly<Record<string, TableDefinition>>;
  /** These run after the step's new tables have been created. */
  readonly statements: readonly (string | Statement)[];
}

/**
 * The name of a PostgreSQL session setting. The broker sets it to the newest schema version that it
 * can read.
 */
export const READS_VERSION = "saguin.reads_version";

/**
 * SQL for a trigger that stops an older broker from taking over an upgraded schema. A standby
 * broker checks the schema version only when it starts waiting, so it would miss a later upgrade.
 */
const OLDER_BROKERS = [
  `CREATE FUNCTION saguin_check_version() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF coalesce(nullif(current_setting('${READS_VERSION}', true), ''), '1')::int
      < (SELECT version FROM meta) THEN
      RAISE 'a newer saguin has upgraded this schema; start that saguin';
    END IF;
    RETURN NEW;
  END $$`,
  `CREATE TRIGGER saguin_check_version BEFORE UPDATE OF holder ON saguin_lease
    FOR EACH ROW EXECUTE FUNCTION saguin_check_version()`,
];

const SHARED_BODIES = [
  ddl("ALTER", "TABLE", "amqp_msg", "ADD COLUMN body_id bigint"),
  ddl(
    "CREATE",
    "INDEX",
    "saguin_amqp_body_users",
    "ON amqp_msg (body_id) WHERE body_id IS NOT NULL",
  ),
  // A plan that was made while the tables were empty would scan them, so scans are turned off.
  `CREATE FUNCTION saguin_release_body() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
  BEGIN
    DELETE FROM saguin_amqp_body WHERE id = OLD.body_id
      AND NOT EXISTS (SELECT FROM amqp_msg WHERE body_id = OLD.body_id);
    RETURN NULL;
  END $$`,
  `CREATE TRIGGER saguin_release_body AFTER DELETE ON amqp_msg
    FOR EACH ROW WHEN (OLD.body_id IS NOT NULL) EXECUTE FUNCTION saguin_release_body()`,
];

/**
 * The schema upgrade that adds the key column `generation` to the tables that every commit updates.
 */
const GENERATIONS = [
  ...[["channels", "name"], ["saguin_owner", "owner"]].map(([table, key]) =>
    ddl(
      "ALTER",
      "TABLE",
      table,
      `ADD COLUMN ${GENERATION}, DROP CONSTRAINT ${table}_pkey,
      ADD PRIMARY KEY (${key}, generation)`,
    )
  ),
  // The bytes that the active broker has added to each table since its start. The row with the
  // empty name holds the sum of the other rows.
  ddl(
    "CREATE",
    "TABLE",
    "saguin_growth",
    `(name ${KEY}, bytes bigint NOT NULL DEFAULT 0, ${GENERATION},
    PRIMARY KEY (name, generation)) WITH (${REWRITTEN})`,
  ),
];

/**
 * The schema upgrade that allows AMQP bindings with arguments too long for a PostgreSQL index
 * entry. It replaces the primary key by a unique index that uses a hash of the arguments. Without a
 * primary key, logical replication must identify a binding by its whole row.
 */
const LONG_BINDINGS = [
  ["amqp_bind", "saguin_queue_bindings", "queue_id, exchange"],
  ["saguin_amqp_exchange_bind", "saguin_exchange_bindings", "exchange, destination"],
].flatMap(([table, index, ends]) => [
  ddl("ALTER", "TABLE", table, `DROP CONSTRAINT ${table}_pkey, REPLICA IDENTITY FULL`),
  `CREATE UNIQUE INDEX ${index} ON ${table} (${ends}, rkey, sha256(args))`,
]);

/** A schema of version 2 may have this column, and its broker can go on once the column is added. */
export const ADD_PROGRESS_COLUMN = ddl(
  "ALTER",
  "TABLE",
  "positions",
  `ADD COLUMN IF NOT EXISTS ${PROGRESS_COLUMN} text`,
);

export const POSTGRESQL_STEPS: readonly PostgresqlStep[] = [{
  to: 2,
  tables: {
    saguin_amqp_body: ["id bigint, body bytea NOT NULL", "id", FLOWING],
    saguin_amqp_definition: [
      `vhost ${KEY}, kind ${KEY}, name ${KEY}, value text NOT NULL`,
      "vhost, kind, name",
      FLOWING,
    ],
  },
  statements: [...OLDER_BROKERS, ...SHARED_BODIES, ...GENERATIONS, ...LONG_BINDINGS],
}, {
  to: 3,
  tables: {},
  statements: [ADD_PROGRESS_COLUMN, UNSTAMP_PROGRESS],
}];
