import type { Refusal } from "../refusals/reason.ts";
import {
  answer,
  type ControlDependencies,
  type ControlRequest,
  correlationData,
  EMPTY,
  responseTopic,
  utf8,
} from "./request.ts";

/**
 * Answers a client's request for the description of the channel `name`. The reply has the channel's
 * type, its topic filter, and the operations that the client may perform on it. If the client has
 * no permission on the channel, the reply is empty, as for a channel that does not exist.
 */
export function catalogue(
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
