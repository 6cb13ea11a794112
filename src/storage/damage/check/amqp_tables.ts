import type { DatabaseSync } from "node:sqlite";
import { VHOST_PREFIX } from "../../contract/amqp.ts";
import { AMQP_TABLES } from "../../sqlite/workers/schema/amqp_schema.ts";
import { partVersion } from "../../sqlite/workers/schema/upgrade.ts";
import { FAULT, type Fault, faultSql, garbledArguments, none } from "./faults.ts";
import { CheckFindings, type CheckReport } from "./report.ts";
import { checkedRows } from "./each_row.ts";

const MESSAGE = "'queue ' || queue_id || ', position ' || seq";

/** The built-in `amq.*` exchanges always exist and are not stored. */
const unknown = (column: string) => `(${column} NOT GLOB 'amq.*' OR
    ${column} GLOB '${VHOST_PREFIX}*' AND ${column} NOT GLOB '${VHOST_PREFIX}*/amq.*')
   AND ${column} NOT IN (SELECT name FROM amqp_exchange)`;

type AmqpFinding = readonly [sinceVersion: number, kind: string, shown: string, fault: Fault];

const FINDINGS: readonly AmqpFinding[] = [
  [1, "has garbled arguments", "'exchange ' || name", garbledArguments("amqp_exchange")],
  [1, "has garbled arguments", "'queue ' || name", garbledArguments("amqp_queue")],
  [1, "has garbled arguments", "'binding of ' || exchange", garbledArguments("amqp_bind")],
  [1, "has messages of no queue", MESSAGE, FAULT.messageOfNoQueue],
  [1, "has messages without property flags", MESSAGE, ["amqp_msg", "length(props) < 2"]],
  [1, "has exchanges of no known type", "name", FAULT.exchangeOfNoType],
  [1, "has bindings without an end", "exchange || ' to queue ' || queue_id", [
    "amqp_bind",
    `${unknown("exchange")} OR ${none("amqp_queue WHERE id = queue_id")}`,
  ]],
  [2, "has bindings without an end", "exchange || ' to ' || destination", [
    "saguin_amqp_exchange_bind",
    `${unknown("exchange")} OR ${unknown("destination")}`,
  ]],
  [2, "has messages with a priority, a time to live or a delivery count out of range", MESSAGE, [
    "amqp_msg",
    "priority NOT BETWEEN 0 AND 255 OR ttl_ms < 0 OR deliveries < 0",
  ]],
  [3, "has definitions that are not JSON", "kind || ' ' || name", [
    "saguin_amqp_definition",
    "NOT json_valid(value)",
  ]],
  [3, "has messages without their body", MESSAGE, FAULT.messageWithoutBody],
  [3, "has bodies of no message", "'body ' || id", FAULT.bodyOfNoMessage],
];

export const AMQP_FAULTS = FINDINGS.map(([, , , fault]) => fault);

export function checkAmqpTables(database: DatabaseSync, report: CheckReport): void {
  const version = partVersion(database, AMQP_TABLES);
  const findings = new CheckFindings(report, "AMQP");
  for (const [, kind, shown, fault] of FINDINGS.filter(([since]) => since <= version)) {
    report.progress("AMQP");
    const select = faultSql(fault, `${shown} AS place`);
    for (const { place } of checkedRows(database, select)) findings.add(kind, String(place));
  }
  findings.end();
}
