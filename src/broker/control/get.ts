import { errorText } from "../../platform/log/log.ts";
import { utf8Text } from "../../platform/text/decoding.ts";
import { StorageFailure } from "../../storage/contract.ts";
import type { LatestChannel } from "../channels/latest/channel.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import { isExpired } from "../session/delivery.ts";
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
} from "./request.ts";

/** The value is sent once as a reply, and no subscription is created. */
export async function get(
  deps: ControlDependencies,
  request: ControlRequest,
): Promise<Refusal | undefined> {
  const topic = responseTopic(request);
  if (typeof topic !== "string") return topic;
  if (request.publish.qos === 0) return undefined;
  const { payload } = request.publish;
  if (payload.byteLength === 0) return refusal("the payload must be the topic to read");
  const key = utf8Text(payload);
  if (key === undefined) return notAKey("the payload is not UTF-8, so it is no topic");
  const channel = latestChannel(deps, key);
  if ("code" in channel) return channel;
  const { session } = request;
  if (!deps.verbs(session, channel).includes("read") || !session.mayRead(key, channel.name)) {
    session.access?.refusedRead(key, channel.name);
    return notAllowed("read", channel.name);
  }
  const correlation = correlationData(request) ?? utf8(key);
  let value: Uint8Array;
  try {
    const message = (await channel.store.get(key))?.message;
    const isOver = message === undefined || channel.isPast(message) ||
      !channel.deliversExpired && isExpired(message, deps.context.clock.wall());
    value = isOver ? EMPTY : message.payload;
  } catch (error) {
    if (!(error instanceof StorageFailure)) throw error;
    deps.context.log.error("cannot read a value for a client", {
      channel: channel.name,
      client: request.session.clientId,
      error: errorText(error),
    });
    return refusal("the value could not be read");
  }
  return answer(request, { topic, payload: value, correlationData: correlation });
}

function latestChannel(deps: ControlDependencies, key: string): LatestChannel | Refusal {
  if (key.startsWith("$")) return notAKey("a topic that starts with $ has no current value");
  const refused = deps.routes.topicRefusal(key);
  if (refused !== undefined) return refused;
  const channel = deps.routes.holder(key);
  if (channel === undefined) return notAKey("no channel holds that topic");
  if (channel.kind === "latest") return channel;
  return notAKey(
    `channel ${channel.name} holds that topic and is of type ${channel.kind}; only latest has current values`,
  );
}

function notAKey(reason: string): Refusal {
  return { code: Reason.TopicNameInvalid, reason };
}
