import { CHANNEL_VERBS } from "../../auth/acl/file/document.ts";
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { utf8Text } from "../../platform/text/decoding.ts";
import type { Context } from "../context.ts";
import { get } from "./get.ts";
import {
  answer,
  type ControlDependencies,
  type ControlRequest,
  correlationData,
  EMPTY,
  notAllowed,
  refusal,
  responseTopic,
  utf8,
  type Verbs,
} from "./request.ts";
import { seek } from "./seek.ts";
import type { ClientLink } from "../session/link.ts";
import type { PublishRequest } from "../publishing/publish.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { ControlTopic, Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Channel } from "../channels/channel.ts";

/**
 * Dispatches the requests that clients send to the broker by publishing to a control topic under
 * `$saguin/`.
 */
export class ControlTopics {
  readonly #deps: ControlDependencies;

  /** @param hangUp closes a client's connection, and returns false if it was not connected */
  constructor(
    context: Context,
    routes: Routes<Channel>,
    groups: ControlDependencies["groups"],
    channels: ReadonlyMap<string, ChannelConfiguration>,
    hangUp: (clientId: string) => boolean,
    verbs: Verbs = (_session, channel) => CHANNEL_VERBS[channel.kind],
    mayHangUp: (session: Session) => boolean = () => true,
  ) {
    this.#deps = {
      context,
      routes,
      groups,
      channels,
      hangUp,
      verbs,
      mayHangUp,
    };
  }

  /**
   * The reply is written to the connection `link` before the promise resolves. The client therefore
   * gets the reply before the PUBACK.
   * @return undefined on success, or the error to report in the PUBACK
   */
  async handle(
    session: Session,
    link: ClientLink,
    topic: Exclude<ControlTopic, { verb: "compare" }>,
    publish: PublishRequest,
  ): Promise<Refusal | undefined> {
    const request: ControlRequest = { session, link, publish };
    switch (topic.verb) {
      case "catalogue":
        return catalogue(this.#deps, request, topic.channel);
      case "get":
        return await get(this.#deps, request);
      case "seek":
        return await seek(this.#deps, request, topic.channel);
      case "response":
        return await response(this.#deps, request, topic.queue);
      case "disconnect":
        return disconnect(this.#deps, request);
    }
  }
}

const LAPSED = refusal("the lease of this job is no longer current: the answer changes nothing");

/**
 * Returns a refusal if the job is no longer assigned to that worker, for example after a timeout.
 */
async function response(
  deps: ControlDependencies,
  request: ControlRequest,
  name: string,
): Promise<Refusal | undefined> {
  const { session, link, publish } = request;
  const queue = deps.routes.channel(name);
  if (queue?.kind !== "queue") throw new Error(`${name} is routed as a queue and is none`);
  if (!deps.verbs(session, queue).includes("consume")) return notAllowed("consume", name);
  // Another connection has taken over the session, so this connection's jobs are already requeued.
  if (session.link !== link) return undefined;
  const current = await queue.answer(session, publish.properties.correlationData, publish.payload);
  return current ? undefined : LAPSED;
}

/** The session of the disconnected client is kept. The request may be published at any QoS. */
function disconnect(
  deps: ControlDependencies,
  request: ControlRequest,
): Refusal | undefined {
  const topic = responseTopic(request);
  if (typeof topic !== "string") return topic;
  const { session, publish } = request;
  if (!deps.mayHangUp(session)) {
    return { code: Reason.NotAuthorized, reason: "no grant to disconnect other clients" };
  }
  if (publish.payload.byteLength === 0) return refusal("the payload must be a client id");
  const clientId = utf8Text(publish.payload);
  if (clientId === session.clientId) return refusal("a client cannot hang itself up");
  const hungUp = clientId !== undefined && deps.hangUp(clientId);
  if (hungUp) {
    deps.context.log.info("disconnected a client at an operator's request", {
      client: clientId,
      by: session.clientId,
    });
  }
  return answer(request, {
    topic,
    payload: utf8(hungUp ? "hung-up" : "no-such-client"),
    correlationData: correlationData(request),
  });
}

/**
 * If the client has no permission on the channel, the reply is empty, as for a channel that does
 * not exist.
 */
function catalogue(
  deps: ControlDependencies,
  request: ControlRequest,
  name: string,
): Refusal | undefined {
  const topic = responseTopic(request);
  if (typeof topic !== "string") return topic;
  if (request.publish.qos === 0) return undefined;
  return answer(request, {
    topic,
    payload: describe(deps, request, name),
    correlationData: correlationData(request),
  });
}

function describe(deps: ControlDependencies, request: ControlRequest, name: string): Uint8Array {
  const channel = deps.routes.channel(name);
  const configuration = deps.channels.get(name);
  if (channel === undefined || configuration === undefined) return EMPTY;
  const verbs = deps.verbs(request.session, channel);
  if (verbs.length === 0) return EMPTY;
  return utf8(JSON.stringify({
    name,
    type: channel.kind,
    filter: configuration.filter,
    verbs,
    pin: channel.kind === "queue" ? `$saguin/queue/${name}` : undefined,
  }));
}
