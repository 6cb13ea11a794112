import { Reason, type Refusal } from "../refusals/reason.ts";
import {
  answer,
  type ControlDependencies,
  type ControlRequest,
  correlationData,
  payloadText,
  refusal,
  responseTopic,
  utf8,
} from "./request.ts";

/**
 * Handles a client's request to close the connection of another client. The session of the
 * disconnected client is kept. The request may be published at any QoS.
 */
export function disconnect(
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
  const clientId = payloadText(publish.payload);
  if (clientId === session.clientId) return refusal("a client cannot hang itself up");
  const hungUp = clientId !== undefined && deps.hangUp(clientId);
  if (hungUp) {
    deps.context.log.info("hung up a client on request", {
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
