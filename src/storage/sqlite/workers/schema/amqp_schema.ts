import type { SchemaPart } from "./upgrade.ts";

/**
 * The statements that create the AMQP tables in schema version 1. A new database runs these first,
 * and then the upgrades.
 */
const TABLES = [
  `CREATE TABLE IF NOT EXISTS amqp_exchange (
    name TEXT PRIMARY KEY,
    type TEXT NOT NULL,
    auto_delete INTEGER NOT NULL,
    args BLOB NOT NULL
) STRICT`,
  `CREATE TABLE IF NOT EXISTS amqp_queue (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    auto_delete INTEGER NOT NULL,
    args BLOB NOT NULL,
    dropped INTEGER NOT NULL DEFAULT 0
) STRICT`,
  `CREATE TABLE IF NOT EXISTS amqp_bind (
    exchange TEXT NOT NULL,
    queue_id INTEGER NOT NULL REFERENCES amqp_queue(id) ON DELETE CASCADE,
    rkey TEXT NOT NULL,
    args BLOB NOT NULL,
    PRIMARY KEY (exchange, queue_id, rkey, args)
) STRICT`,
  `CREATE TABLE IF NOT EXISTS amqp_msg (
    queue_id INTEGER NOT NULL REFERENCES amqp_queue(id) ON DELETE CASCADE,
    seq INTEGER NOT NULL,
    exchange TEXT NOT NULL,
    rkey TEXT NOT NULL,
    props BLOB NOT NULL,
    body BLOB NOT NULL,
    PRIMARY KEY (queue_id, seq)
) STRICT`,
  // Without this index, deleting a queue would scan all bindings.
  "CREATE INDEX IF NOT EXISTS amqp_bind_queue ON amqp_bind(queue_id)",
];

/** The schema of the AMQP tables. They are created only when AMQP is configured. */
export const AMQP_TABLES: SchemaPart = {
  name: "amqp",
  knownBy: "amqp_queue",
  tables: TABLES,
  steps: [{
    to: 2,
    changes: [{
      what: "expiry, priority and delivery count of AMQP messages",
      statements: [
        "ALTER TABLE amqp_msg ADD COLUMN priority INTEGER NOT NULL DEFAULT 0",
        "ALTER TABLE amqp_msg ADD COLUMN ttl_ms INTEGER",
        "ALTER TABLE amqp_msg ADD COLUMN enqueued_at INTEGER NOT NULL DEFAULT 0",
        "ALTER TABLE amqp_msg ADD COLUMN deliveries INTEGER NOT NULL DEFAULT 0",
      ],
    }, {
      what: "who declared AMQP queues, exchanges and bindings",
      statements: [
        "ALTER TABLE amqp_queue ADD COLUMN declared_by TEXT",
        "ALTER TABLE amqp_exchange ADD COLUMN declared_by TEXT",
        "ALTER TABLE amqp_bind ADD COLUMN bound_by TEXT",
      ],
    }, {
      what: "bindings between AMQP exchanges",
      statements: [
        "ALTER TABLE amqp_exchange ADD COLUMN internal INTEGER NOT NULL DEFAULT 0",
        `CREATE TABLE saguin_amqp_exchange_bind (
    exchange TEXT NOT NULL,
    destination TEXT NOT NULL,
    rkey TEXT NOT NULL,
    args BLOB NOT NULL,
    bound_by TEXT,
    PRIMARY KEY (exchange, destination, rkey, args)
) STRICT`,
        "CREATE INDEX saguin_amqp_exchange_bind_to ON saguin_amqp_exchange_bind(destination)",
      ],
    }],
  }, {
    to: 3,
    changes: [{
      what: "bodies that AMQP messages share",
      statements: [
        "CREATE TABLE saguin_amqp_body (id INTEGER PRIMARY KEY, body BLOB NOT NULL) STRICT",
        "ALTER TABLE amqp_msg ADD COLUMN body_id INTEGER",
        "CREATE INDEX saguin_amqp_body_users ON amqp_msg(body_id) WHERE body_id IS NOT NULL",
        `CREATE TRIGGER saguin_release_body AFTER DELETE ON amqp_msg WHEN old.body_id IS NOT NULL
BEGIN
    DELETE FROM saguin_amqp_body WHERE id = old.body_id
        AND NOT EXISTS (SELECT 1 FROM amqp_msg WHERE body_id = old.body_id);
END`,
      ],
    }, {
      what: "AMQP virtual hosts, policies and permissions",
      statements: [
        `CREATE TABLE saguin_amqp_definition (
    vhost TEXT NOT NULL,
    kind TEXT NOT NULL,
    name TEXT NOT NULL,
    value TEXT NOT NULL,
    PRIMARY KEY (vhost, kind, name)
) STRICT`,
      ],
    }],
  }, {
    to: 4,
    changes: [{
      // Tables of version 3 may have these columns already.
      what: "checksums of AMQP messages",
      columns: { amqp_msg: ["checksum INTEGER", "body_checksum INTEGER"] },
      statements: [],
    }],
  }],
};
