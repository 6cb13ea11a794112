import type { Verb } from "../../auth/acl/file/document.ts";
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { type Headers, newMessage, NO_HEADERS, NO_PROPERTIES } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import type { ClientLink } from "../session/link.ts";
import type { PublishRequest } from "../publishing/publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Channel } from "../channels/channel.ts";
import type { ConsumerGroups } from "../channels/groups/consumer_groups.ts";

export interface ControlRequest {
  readonly session: Session;
  /**
   * The connection on which the request arrived. The reply goes there, even if another connection
   * has taken over the session meanwhile.
   */
  readonly link: ClientLink;
  readonly publish: PublishRequest;
}

export type Verbs = (session: Session, channel: Channel) => readonly Verb[];

export interface ControlDependencies {
  readonly context: Context;
  readonly routes: Routes<Channel>;
  readonly groups: Pick<ConsumerGroups, "readers" | "forget">;
  /** The configuration of every channel by name, including the dead-letter channels of queues. */
  readonly channels: ReadonlyMap<string, ChannelConfiguration>;
  hangUp(clientId: string): boolean;
  readonly verbs: Verbs;
  mayHangUp(session: Session): boolean;
}

export const EMPTY = new Uint8Array(0);

const ENCODER = new TextEncoder();

export function utf8(text: string): Uint8Array {
  return ENCODER.encode(text);
}

export function responseTopic({ link, publish }: ControlRequest): string | Refusal {
  const { responseTopic } = publish.properties;
  if (responseTopic !== undefined && responseTopic !== "") return responseTopic;
  return refusal(
    link.level === 4
      ? "the request needs a Response Topic, which MQTT 3.1.1 does not have; connect with MQTT 5"
      : "the request needs a Response Topic",
  );
}

/**
 * Returns a copy of the request's Correlation Data. The original may point into a read buffer that
 * is reused after this event-loop turn.
 */
export function correlationData({ publish }: ControlRequest): Uint8Array | undefined {
  return publish.properties.correlationData?.slice();
}

export interface Reply {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly correlationData: Uint8Array | undefined;
  /** The User Properties that the broker adds to the reply. */
  readonly labels?: Headers;
}

/**
 * Sends a reply at QoS 0 directly to the requesting connection. No other client gets it, and it is
 * never stored. Returns false if it exceeds the client's Maximum Packet Size.
 */
export function reply({ link }: Pick<ControlRequest, "link">, reply: Reply): boolean {
  const { topic, payload, correlationData, labels } = reply;
  const message = newMessage({
    topic,
    properties: correlationData === undefined ? NO_PROPERTIES : { correlationData },
    payload,
  });
  return link.deliver(
    {
      message,
      qos: 0,
      retain: false,
      identifiers: [],
      labels: labels ?? NO_HEADERS,
      expiry: undefined,
    },
    0,
    false,
  );
}

export function answer(request: ControlRequest, content: Reply): Refusal | undefined {
  return reply(request, content)
    ? undefined
    : refusal("the reply is larger than the Maximum Packet Size of this client");
}

/** Builds the refusal for a request that was understood but cannot be carried out. */
export function refusal(reason: string): Refusal {
  return { code: Reason.ImplementationSpecificError, reason };
}

export function notAllowed(verb: string, channel: string): Refusal {
  return { code: Reason.NotAuthorized, reason: `no ${verb} grant on channel ${channel}` };
}
