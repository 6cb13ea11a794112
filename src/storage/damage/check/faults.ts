/**
 * The faults that the checks of SQLite and PostgreSQL find with the same SQL. Each check reports
 * them in its own words and order.
 */
import { quoted } from "../../../config/ingest/names.ts";
import { BROADCAST_LOG } from "../../contract.ts";

/** The rows of `table` that meet `condition` are damage. The table has the alias `t`. */
export type Fault = readonly [table: string, condition: string];

export const IN_LOG = `channel = '${BROADCAST_LOG}'`;

export const none = (rows: string) => `NOT EXISTS (SELECT 1 FROM ${rows})`;

export const FAULT = {
  channelOfNoType: ["channels", "kind NOT IN ('append', 'latest', 'queue')"],
  cursorOfNoSession: [
    "positions",
    `${IN_LOG} AND reader LIKE 'mqtt:%' AND ${none("sessions WHERE client = substr(reader, 6)")}`,
  ],
  sessionWithoutCursor: [
    "sessions",
    none(`positions WHERE ${IN_LOG} AND reader = 'mqtt:' || t.client`),
  ],
  inFlightOfNoSession: ["session_inflight", none("sessions WHERE client = t.client")],
  subscriptionOfNoSession: ["saguin_subscriptions", none("sessions WHERE client = t.client")],
  groupWithoutMember: ["share_groups", "name NOT IN (SELECT filter FROM saguin_subscriptions)"],
  exchangeOfNoType: ["amqp_exchange", "type NOT IN ('direct', 'fanout', 'topic', 'headers')"],
  messageOfNoQueue: ["amqp_msg", none("amqp_queue WHERE id = queue_id")],
  messageWithoutBody: [
    "amqp_msg",
    `body_id IS NOT NULL AND ${none("saguin_amqp_body WHERE id = body_id")}`,
  ],
  bodyOfNoMessage: ["saguin_amqp_body", none("amqp_msg WHERE body_id = id")],
} as const satisfies Record<string, Fault>;

/** The rows of an AMQP table whose arguments do not begin with their length. */
export function garbledArguments(table: string): Fault {
  return [table, "hex(substr(args, 1, 4)) <> printf('%08X', length(args) - 4)"];
}

export function faultSql([table, condition]: Fault, shown: string): string {
  return `SELECT ${shown} FROM ${quoted(table)} t WHERE ${condition}`;
}
