/**
 * Validates a CONNECT, authenticates the client, and opens or resumes its session. This module
 * sends no packets.
 */
import type { Claimed, Identification } from "../auth/identity.ts";
import { BAD_CREDENTIALS } from "../broker/lifecycle/connect_access.ts";
import { Reason, type Refusal } from "../broker/refusals/reason.ts";
import type { ConnectRequest, PassedOver, SessionClaim } from "../broker/lifecycle/claim.ts";
import { keepAliveSeconds } from "./connack.ts";
import {
  admitConnect,
  type ConnectRules,
  identified,
  isBridge,
  withUserAsClientId,
} from "./connect.ts";
import type { ConnectPacket } from "./packet.ts";
import type { Login } from "../storage/contract.ts";
import type { DialectOf } from "./dialect.ts";
import type { MqttCore } from "./core.ts";

export interface MqttConnectionContext {
  readonly broker: MqttCore;
  readonly rules: ConnectRules;
  readonly listener: string;
  readonly identify: Identify;
  readonly dialectOf: DialectOf;
}

/**
 * `gone` returns true if the client has disconnected, so that a costly password check can be
 * skipped.
 */
export type Identify = (claimed: Claimed, gone: () => boolean) => Promise<Identification>;

export interface NewConnection {
  readonly address: string;
  /**
   * The client's user name, if a TLS client certificate or a proxy has already proved it before the
   * CONNECT.
   */
  readonly proved: string | undefined;
  readonly certificate?: Login["certificate"];
  /** Called when the CONNECT has been read. It stops the timer of `limits.connect_timeout`. */
  opened(): void;
  /**
   * A connection that either side ends stops counting towards `limits.max_connections` at once,
   * before its last packet is written. Repeated calls are allowed.
   */
  closing(): void;
}

export interface Welcome {
  readonly request: ConnectRequest;
  readonly login: Login;
  readonly assignedClientId: string | undefined;
  readonly claim: SessionClaim | PassedOver;
}

export interface Rejection {
  readonly clientId: string;
  readonly user: string | undefined;
  readonly refusal: Refusal;
}

/** Returns undefined if the client disconnected during authentication, before it got a session. */
export async function decideConnect(
  packet: ConnectPacket,
  context: MqttConnectionContext,
  arrival: NewConnection,
  gone: () => boolean,
): Promise<Welcome | Rejection | undefined> {
  const { clientId, userName } = packet;
  const { rules } = context;
  const sent = admitConnect(packet, rules, context.broker.context.limits.maxInflightMessages);
  if ("code" in sent) return { clientId, user: userName, refusal: sent };
  const login = await logIn(packet, context, arrival, gone);
  if (gone()) return undefined;
  if ("code" in login) return { clientId, user: userName, refusal: login };
  const admitted = rules.clientIdFromUser ? withUserAsClientId(sent, login.user, rules) : sent;
  if ("code" in admitted) return { clientId, user: login.user, refusal: admitted };
  const request = context.broker.clients.permit(identified(admitted.request, login));
  if ("code" in request) return { clientId, user: login.user, refusal: request };
  const claim = await context.broker.clients.connect(request);
  if ("code" in claim) return { clientId: request.clientId, user: request.user, refusal: claim };
  return { request, login, assignedClientId: admitted.assignedClientId, claim };
}

async function logIn(
  packet: ConnectPacket,
  context: MqttConnectionContext,
  arrival: NewConnection,
  gone: () => boolean,
): Promise<Login | Refusal> {
  const { userName, password, clientId } = packet;
  const { proved, address } = arrival;
  const { clientIdFromUser } = context.rules;
  const claimed = { proved, user: userName, password, clientId, clientIdFromUser, address };
  const identity = await context.identify(claimed, gone);
  if ("user" in identity) {
    return {
      ...identity,
      listener: context.listener,
      keepAlive: keepAliveSeconds(packet, context.broker.context.limits),
      assignedId: (packet.clientId === "" && !context.rules.clientIdFromUser) || undefined,
      certificate: arrival.certificate,
      ...isBridge(packet) && { bridge: true },
    };
  }
  const { refused, cause } = identity;
  if (refused === "bad credentials") return { ...BAD_CREDENTIALS, cause };
  if (refused === "unavailable") {
    return { code: Reason.ServerUnavailable, reason: "the login cannot be checked now", cause };
  }
  return { code: Reason.ServerBusy, reason: "the server is busy", cause };
}
