/** From a CONNECT to the claim on a session: who the client is and whether it may come in. Writes nothing. */
import type { Claimed, Identification } from "../auth/identity.ts";
import type { Broker } from "../broker/broker.ts";
import { BAD_CREDENTIALS } from "../broker/lifecycle/connect_access.ts";
import { Reason, type Refusal } from "../broker/refusals/reason.ts";
import type { ConnectRequest, PassedOver, SessionClaim } from "../broker/lifecycle/claim.ts";
import { keepAliveSeconds } from "./connack.ts";
import { admitConnect, type ConnectRules, identified } from "./connect.ts";
import type { ConnectPacket } from "./packet.ts";
import type { Login } from "../storage/contract.ts";

/** What every connection of a listener is given. */
export interface MqttConnectionContext {
  readonly broker: Broker;
  readonly rules: ConnectRules;
  readonly listener: string;
  readonly identify: Identify;
}

/** Says who a client of a listener is; `gone` is asked before work is spent on one that has left. */
export type Identify = (claimed: Claimed, gone: () => boolean) => Promise<Identification>;

/** One connection as its listener knows it, and what the listener wants to hear of it. */
export interface NewConnection {
  /** Peer address as logs print it. */
  readonly address: string;
  /** The user name that a certificate or a proxy proved before the CONNECT; undefined: nobody's. */
  readonly proved: string | undefined;
  readonly certificate?: Login["certificate"];
  /** The CONNECT has been read: `limits.connect_timeout` is over. */
  opened(): void;
  /**
   * The connection ends, by the broker's decision or the client's: its place is free before the last
   * packet is written. Told as often as it is noticed.
   */
  closing(): void;
}

/** A CONNECT that is to be accepted. */
export interface Welcome {
  readonly request: ConnectRequest;
  readonly login: Login;
  readonly assignedClientId: string | undefined;
  readonly claim: SessionClaim | PassedOver;
}

/** A CONNECT that is to be refused, under the names that are known of its client. */
export interface Rejection {
  readonly clientId: string;
  readonly user: string | undefined;
  readonly refusal: Refusal;
}

/** Undefined when the client was `gone` before a session was claimed for it. */
export async function decideConnect(
  packet: ConnectPacket,
  context: MqttConnectionContext,
  arrival: NewConnection,
  gone: () => boolean,
): Promise<Welcome | Rejection | undefined> {
  const { clientId, userName } = packet;
  const admitted = admitConnect(packet, context.rules);
  if ("code" in admitted) return { clientId, user: userName, refusal: admitted };
  const login = await logIn(packet, context, arrival, gone);
  if (gone()) return undefined;
  if ("code" in login) return { clientId, user: userName, refusal: login };
  const request = context.broker.permit(identified(admitted.request, login));
  if ("code" in request) return { clientId, user: login.user, refusal: request };
  const claim = await context.broker.connect(request);
  if ("code" in claim) return { clientId: request.clientId, user: request.user, refusal: claim };
  return { request, login, assignedClientId: admitted.assignedClientId, claim };
}

/** The user, or why there is none to serve. */
async function logIn(
  packet: ConnectPacket,
  context: MqttConnectionContext,
  arrival: NewConnection,
  gone: () => boolean,
): Promise<Login | Refusal> {
  const { userName, password } = packet;
  const claimed = { proved: arrival.proved, user: userName, password };
  const identity = await context.identify(claimed, gone);
  if ("user" in identity) {
    return {
      ...identity,
      listener: context.listener,
      keepAlive: keepAliveSeconds(packet, context.broker.context.limits),
      assignedId: packet.clientId === "" || undefined,
      certificate: arrival.certificate,
    };
  }
  const { refused, cause } = identity;
  if (refused === "bad credentials") return { ...BAD_CREDENTIALS, cause };
  return { code: Reason.ServerBusy, reason: "the server is busy", cause };
}
