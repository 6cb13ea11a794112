import type { ClientRules } from "../auth/acl/client_rules.ts";
import type { Limits } from "../config/configuration.ts";
import { Reason } from "../broker/refusals/reason.ts";
import { LARGEST_VARIABLE_BYTE_INTEGER } from "./codec/primitives.ts";
import type { ConnackPacket, ConnectPacket } from "./packet.ts";
import { TOPIC_ALIAS_MAXIMUM } from "./topic_aliases.ts";

export interface Granted {
  readonly sessionPresent: boolean;
  /** In seconds. */
  readonly expiry: number;
}

/** The encoder omits the CONNACK's properties for clients older than MQTT 5. */
export function acceptance(
  packet: ConnectPacket,
  granted: Granted,
  assignedClientId: string | undefined,
  limits: Limits,
  receiveMaximum: number,
  rules: ClientRules | undefined,
): ConnackPacket {
  const ceiling = keepAliveCeiling(packet, limits);
  return {
    // MQTT 3.1 has no Session Present flag.
    sessionPresent: granted.sessionPresent && packet.level !== 3,
    reasonCode: Reason.Success,
    topicAliasMaximum: TOPIC_ALIAS_MAXIMUM,
    receiveMaximum,
    // Client libraries do not accept a larger value.
    maximumPacketSize: Math.min(limits.maxMessageSize, LARGEST_VARIABLE_BYTE_INTEGER),
    retainAvailable: 1,
    ...rules?.denies("qos2") ? { maximumQoS: 1 as const } : {},
    ...rules?.denies("share") ? { sharedSubscriptionAvailable: 0 as const } : {},
    ...granted.expiry === (packet.sessionExpiry ?? 0) ? {} : { sessionExpiry: granted.expiry },
    ...assignedClientId === undefined ? {} : { assignedClientId },
    ...ceiling === undefined ? {} : { serverKeepAlive: ceiling },
  };
}

/** Names each channel in which the session has missed records. */
export function withGaps(connack: ConnackPacket, channels: readonly string[]): ConnackPacket {
  if (channels.length === 0) return connack;
  return { ...connack, labels: channels.map((name) => ["saguin-position-lost", name]) };
}

/**
 * Omits Retain Available and Topic Alias Maximum for a client with a low Maximum Packet Size,
 * because the client works correctly without them.
 */
export function shortened(connack: ConnackPacket): ConnackPacket {
  return { ...connack, retainAvailable: undefined, topicAliasMaximum: undefined };
}

/**
 * Returns the Keep Alive in seconds that the broker imposes on an MQTT 5 client. Returns undefined
 * if the client's own value applies.
 */
function keepAliveCeiling(packet: ConnectPacket, limits: Limits): number | undefined {
  if (limits.maxKeepaliveMs === undefined || packet.level !== 5) return undefined;
  const ceiling = limits.maxKeepaliveMs / 1_000;
  return packet.keepAlive === 0 || packet.keepAlive > ceiling ? ceiling : undefined;
}

/** 0 means that the Keep Alive is disabled. */
export function keepAliveSeconds(packet: ConnectPacket, limits: Limits): number {
  return keepAliveCeiling(packet, limits) ?? packet.keepAlive;
}
