import type { ClientRules } from "../auth/acl/client_rules.ts";
import type { Limits } from "../config/configuration.ts";
import { Reason } from "../broker/refusals/reason.ts";
import { LARGEST_VARIABLE_BYTE_INTEGER } from "./codec/primitives.ts";
import type { ConnackPacket, ConnectPacket } from "./packet.ts";
import { TOPIC_ALIAS_MAXIMUM } from "./topic_aliases.ts";

/** What a CONNECT was granted. */
export interface Granted {
  readonly sessionPresent: boolean;
  /** Seconds. */
  readonly expiry: number;
}

/**
 * The CONNACK of an accepted CONNECT. At level 4 nothing but Session Present leaves. `rules`:
 * what an ACL file lets the client do, where there is one.
 */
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
    // MQTT 3.1 has no such flag.
    sessionPresent: granted.sessionPresent && packet.level !== 3,
    reasonCode: Reason.Success,
    topicAliasMaximum: TOPIC_ALIAS_MAXIMUM,
    receiveMaximum,
    // Client libraries take no larger figure.
    maximumPacketSize: Math.min(limits.maxMessageSize, LARGEST_VARIABLE_BYTE_INTEGER),
    retainAvailable: 1,
    ...rules?.denies("qos2") ? { maximumQoS: 1 as const } : {},
    ...rules?.denies("share") ? { sharedSubscriptionAvailable: 0 as const } : {},
    ...granted.expiry === (packet.sessionExpiry ?? 0) ? {} : { sessionExpiry: granted.expiry },
    ...assignedClientId === undefined ? {} : { assignedClientId },
    ...ceiling === undefined ? {} : { serverKeepAlive: ceiling },
  };
}

/** The same for a client that takes small packets only: without what it is not misled by missing. */
export function shortened(connack: ConnackPacket): ConnackPacket {
  return { ...connack, retainAvailable: undefined, topicAliasMaximum: undefined };
}

/** Seconds, when `limits.max_keepalive` shortens what an MQTT 5 client asked for. */
function keepAliveCeiling(packet: ConnectPacket, limits: Limits): number | undefined {
  if (limits.maxKeepaliveMs === undefined || packet.level !== 5) return undefined;
  const ceiling = limits.maxKeepaliveMs / 1_000;
  return packet.keepAlive === 0 || packet.keepAlive > ceiling ? ceiling : undefined;
}

/** The Keep Alive in force, in seconds; 0 for none. */
export function keepAliveSeconds(packet: ConnectPacket, limits: Limits): number {
  return keepAliveCeiling(packet, limits) ?? packet.keepAlive;
}
