import { copyIdOf } from "../broker/peers/copy_label.ts";
import { greets, isSaguin } from "../broker/peers/features.ts";
import { unreadProperty } from "../broker/session/delivery.ts";
import { Reason, type Refusal } from "../broker/refusals/reason.ts";
import type { ListenerConnectRules } from "../config/configuration.ts";
import type { Login, StoredWill } from "../storage/contract.ts";
import { NO_HEADERS, NO_PROPERTIES, utf8Length } from "../storage/record.ts";
import { isSystem } from "../topics/filter.ts";
import type { ConnectPacket, WillPacket } from "./packet.ts";
import type { ConnectRequest } from "../broker/lifecycle/claim.ts";
import { hasControlCharacter } from "../passwords/lines.ts";
import { NEVER_SECONDS } from "../broker/session/lifetime.ts";

const LARGEST_RECEIVE_MAXIMUM = 65_535;

const ASSIGNED_ID_BYTES = 12;

export interface ConnectRules extends ListenerConnectRules {
  readonly minProtocolVersion: 3 | 4 | 5;
  readonly maxClientIdLength: number;
  token(bytes: number): string;
}

interface AdmittedConnect {
  readonly request: ConnectRequest;
  /** The client id that the broker assigned, if the client sent none. */
  readonly assignedClientId: string | undefined;
}

/** Returns a refusal, or a connect request whose user name is still empty. */
export function admitConnect(
  packet: ConnectPacket,
  rules: ConnectRules,
  maxInflightMessages?: number,
): AdmittedConnect | Refusal {
  if (packet.level < rules.minProtocolVersion) {
    return {
      code: Reason.UnsupportedProtocolVersion,
      reason: `this broker admits ${
        rules.minProtocolVersion === 5 ? "MQTT 5 only" : "MQTT 5 and MQTT 3.1.1"
      }`,
    };
  }
  if (rules.protocolLevels?.includes(packet.level) === false) {
    return {
      code: Reason.UnsupportedProtocolVersion,
      reason: "this listener does not admit this MQTT version",
    };
  }
  const level = packet.level === 5 ? 5 : 4;
  if (packet.authenticationMethod !== undefined) {
    return {
      code: Reason.BadAuthenticationMethod,
      reason: "no Authentication Method is supported",
    };
  }
  if (unreadProperty(packet.userProperties, []) !== undefined) {
    return {
      code: Reason.ImplementationSpecificError,
      reason: "a CONNECT carries a saguin- User Property, and none is defined",
    };
  }
  const idRefusal = clientIdRefusal(packet, level, rules.maxClientIdLength) ??
    listenerIdRefusal(packet.clientId, rules);
  if (idRefusal !== undefined) return idRefusal;
  const assignedClientId = packet.clientId === ""
    ? "auto-" + rules.token(ASSIGNED_ID_BYTES)
    : undefined;
  const { will } = packet;
  return {
    request: {
      clientId: assignedClientId ?? packet.clientId,
      user: "",
      sentClientId: packet.clientId,
      access: undefined,
      level,
      cleanStart: packet.cleanStart,
      bridge: isBridge(packet),
      saguin: isSaguin(packet.userProperties),
      copyId: copyIdOf(packet.userProperties),
      expiry: level === 5 ? packet.sessionExpiry ?? 0 : packet.cleanStart ? 0 : NEVER_SECONDS,
      receiveMaximum: (level === 5 ? packet.receiveMaximum : maxInflightMessages) ??
        LARGEST_RECEIVE_MAXIMUM,
      will: will === undefined || isSystem(will.topic) ? undefined : storedWill(will),
    },
    assignedClientId,
  };
}

export function identified(request: ConnectRequest, login: Login): ConnectRequest {
  const { user } = login;
  return { ...request, user, login, will: request.will && { ...request.will, user } };
}

/**
 * Replaces the client id of a CONNECT with the authenticated user's name, for a listener with
 * `client_id_from_user`.
 */
export function withUserAsClientId(
  { request, assignedClientId }: AdmittedConnect,
  user: string,
  rules: ConnectRules,
): AdmittedConnect | Refusal {
  if (user === "") return { code: Reason.NotAuthorized, reason: "this listener needs a user name" };
  if (utf8Length(user) > rules.maxClientIdLength) {
    return {
      code: Reason.ClientIdentifierNotValid,
      reason:
        `the user name is longer than limits.max_client_id_length (${rules.maxClientIdLength})`,
    };
  }
  return {
    request: { ...request, clientId: user, sentClientId: user },
    assignedClientId: assignedClientId && user,
  };
}

function listenerIdRefusal(clientId: string, rules: ListenerConnectRules): Refusal | undefined {
  const code = Reason.ClientIdentifierNotValid;
  if (rules.requireClientId && clientId === "") {
    return { code, reason: "this listener needs a client id" };
  }
  if (clientId.startsWith(rules.clientIdPrefix ?? "")) return undefined;
  return {
    code,
    reason: "this listener does not admit this client id",
    cause: "the client id does not begin with the listener's client_id_prefix",
  };
}

function clientIdRefusal(
  packet: ConnectPacket,
  level: 4 | 5,
  longest: number,
): Refusal | undefined {
  const { clientId } = packet;
  const code = Reason.ClientIdentifierNotValid;
  if (utf8Length(clientId) > longest) {
    return {
      code,
      reason: `the client id is longer than limits.max_client_id_length (${longest})`,
    };
  }
  if (hasControlCharacter(clientId)) {
    return { code, reason: "the client id holds a control character" };
  }
  // Only MQTT 5 can send the client an assigned id with which to resume the session.
  if (clientId === "" && level === 4 && !packet.cleanStart) {
    return { code, reason: "a session that is kept needs a client id" };
  }
  return undefined;
}

function storedWill(will: WillPacket): StoredWill {
  const { contentType, responseTopic, correlationData, payloadFormat, messageExpiry } =
    will.properties;
  const properties = {
    ...contentType === undefined ? {} : { contentType },
    ...responseTopic === undefined ? {} : { responseTopic },
    ...correlationData === undefined ? {} : { correlationData: correlationData.slice() },
    ...payloadFormat === undefined ? {} : { payloadFormat },
    ...messageExpiry === undefined ? {} : { messageExpiry },
  };
  return {
    topic: will.topic,
    payload: will.payload.slice(),
    qos: will.qos,
    retain: will.retain,
    delay: will.delay,
    properties: Object.keys(properties).length === 0 ? NO_PROPERTIES : properties,
    headers: will.properties.userProperties ?? NO_HEADERS,
    user: "",
  };
}

export function isBridge({ bridge, userProperties }: ConnectPacket): boolean {
  return bridge === true || greets(userProperties);
}
