/** The topics and payloads in which connects and disconnects are reported. */
import { PRESENCE_EVENTS, PRESENCE_STATES } from "../../topics/filter.ts";
import { topicLevelOf } from "../topic_level.ts";

/** The reasons for a disconnect that EMQX's manual lists. */
export type DisconnectReason =
  | "normal"
  | "kicked"
  | "keepalive_timeout"
  | "not_authorized"
  | "tcp_closed"
  | "discarded"
  | "takenover"
  | "internal_error";

/** The fields that both events of one connection have. The names are EMQX's, except for AMQP's. */
export interface ConnectionFields {
  readonly clientid: string;
  readonly username: string;
  readonly ipaddress: string;
  readonly sockport: number;
  readonly protocol: "mqtt" | "amqp";
  readonly proto_name: string;
  readonly proto_ver: number;
  readonly connected_at: number;
  readonly vhost?: string;
  readonly connection_name?: string;
}

interface ConnectFields {
  readonly keepalive: number;
  readonly clean_start: boolean;
  readonly expiry_interval: number;
}

export interface DisconnectFields {
  readonly disconnected_at: number;
  readonly reason: DisconnectReason;
  /** The broker's own words for why it closed the connection. */
  readonly detail?: string;
}

/** One connect or disconnect. Its JSON is the note that the broker keeps of the client. */
export interface PresenceReport {
  readonly node: string;
  /** True if the client id was made up for this one connection, and so never returns. */
  readonly singleUse: boolean;
  readonly connection: ConnectionFields;
  readonly change: ConnectFields | DisconnectFields;
}

const encoder = new TextEncoder();

/** Returns the topic of a client's retained state. It has no node, so a pair of brokers shares it. */
export function stateTopicOf(
  { protocol, clientid }: Pick<ConnectionFields, "protocol" | "clientid">,
  strict: boolean | undefined,
): string {
  const level = topicLevelOf(clientid, strict);
  return `${PRESENCE_STATES}${protocol === "mqtt" ? "clients" : "amqp"}/${level}`;
}

export function isOnline(report: PresenceReport | undefined): boolean {
  return report !== undefined && !("reason" in report.change);
}

/** Returns the topic of an event. EMQX reports protocols other than MQTT below `gateway`. */
export function eventTopicOf(report: PresenceReport, strict: boolean | undefined): string {
  const { node, connection: { protocol, clientid } } = report;
  const clients = protocol === "mqtt" ? "clients" : `gateway/${protocol}/clients`;
  const event = isOnline(report) ? "connected" : "disconnected";
  const [broker, client] = [node, clientid].map((name) => topicLevelOf(name, strict));
  return `${PRESENCE_EVENTS}${broker}/${clients}/${client}/${event}`;
}

/** Returns the time of the connect or disconnect, in milliseconds since 1970. */
export function timeOf({ connection, change }: PresenceReport): number {
  return "reason" in change ? change.disconnected_at : connection.connected_at;
}

export function eventPayloadOf(report: PresenceReport): Uint8Array {
  const { connection, change } = report;
  return encoder.encode(JSON.stringify({ ...connection, ...change, ts: timeOf(report) }));
}

export function statePayloadOf(report: PresenceReport): Uint8Array {
  const { node, connection, change } = report;
  const status = isOnline(report) ? "online" : "offline";
  const state = { status, node, ...connection, ...change, ts: timeOf(report) };
  return encoder.encode(JSON.stringify(state));
}

export function reportBytes({ connection: { clientid, username } }: PresenceReport): number {
  return 600 + 2 * (clientid.length + username.length);
}
