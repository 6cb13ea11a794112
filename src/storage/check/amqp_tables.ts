import type { DatabaseSync } from "node:sqlite";
import { VHOST_PREFIX } from "../amqp.ts";
import { AMQP_TABLES } from "../sqlite/workers/amqp_schema.ts";
import { partVersion } from "../sqlite/workers/upgrade.ts";
import { CheckFindings, type CheckReport } from "./report.ts";

const MESSAGES = "SELECT 'queue ' || queue_id || ', position ' || seq AS place FROM amqp_msg WHERE";

/**
 * Returns an SQL condition that is true if `column` names an unknown exchange. The built-in `amq.*`
 * exchanges always exist and are not stored.
 */
const unknown = (column: string) =>
  `(${column} NOT GLOB 'amq.*' OR
    ${column} GLOB '${VHOST_PREFIX}*' AND ${column} NOT GLOB '${VHOST_PREFIX}*/amq.*')
   AND ${column} NOT IN (SELECT name FROM amqp_exchange)`;

const FAULTS: readonly (readonly [sinceVersion: number, kind: string, select: string])[] = [
  [1, "has messages of no queue", `${MESSAGES} queue_id NOT IN (SELECT id FROM amqp_queue)`],
  [1, "has messages without property flags", `${MESSAGES} length(props) < 2`],
  [
    1,
    "has exchanges of no known type",
    `SELECT name AS place FROM amqp_exchange
     WHERE type NOT IN ('direct', 'fanout', 'topic', 'headers')`,
  ],
  [
    1,
    "has bindings without an end",
    `SELECT exchange || ' to queue ' || queue_id AS place FROM amqp_bind
     WHERE ${unknown("exchange")} OR queue_id NOT IN (SELECT id FROM amqp_queue)`,
  ],
  [
    2,
    "has bindings without an end",
    `SELECT exchange || ' to ' || destination AS place FROM saguin_amqp_exchange_bind
     WHERE ${unknown("exchange")} OR ${unknown("destination")}`,
  ],
  [
    2,
    "has messages with a priority, a time to live or a delivery count out of range",
    `${MESSAGES} priority NOT BETWEEN 0 AND 255 OR ttl_ms < 0 OR deliveries < 0`,
  ],
  [
    3,
    "has definitions that are not JSON",
    `SELECT kind || ' ' || name AS place FROM saguin_amqp_definition WHERE NOT json_valid(value)`,
  ],
  [
    3,
    "has messages without their body",
    `${MESSAGES} body_id IS NOT NULL AND body_id NOT IN (SELECT id FROM saguin_amqp_body)`,
  ],
  [
    3,
    "has bodies of no message",
    `SELECT 'body ' || id AS place FROM saguin_amqp_body
     WHERE NOT EXISTS (SELECT 1 FROM amqp_msg WHERE body_id = id)`,
  ],
];

/** Checks the consistency of a database's AMQP tables, in any version of their schema. */
export function checkAmqpTables(database: DatabaseSync, report: CheckReport): void {
  const version = partVersion(database, AMQP_TABLES);
  const findings = new CheckFindings(report, "AMQP");
  for (const [, kind, select] of FAULTS.filter(([since]) => since <= version)) {
    report.progress("AMQP");
    for (const { place } of database.prepare(select).iterate()) findings.add(kind, String(place));
  }
  findings.end();
}
