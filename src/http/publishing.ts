/** Hands the publish of an HTTP caller to the publish pipeline, under the rules of MQTT clients. */
import {
  cleanupBeforePublish,
  LARGE_MESSAGE_BYTES,
  memoryToStore,
  OUT_OF_MEMORY,
  reserveForPublish,
} from "../broker/memory_use.ts";
import {
  NO_GRANT,
  type PublishCallback,
  type PublishRequest,
} from "../broker/publishing/publish.ts";
import { Reason, type Refusal } from "../broker/refusals/reason.ts";
import { rateRefusal } from "../broker/refusals/refusing.ts";
import { deniedPublish } from "../broker/subscribing/denials.ts";
import { HttpError, type HttpRequest } from "../listeners/http/message.ts";
import { type Offset, utf8Length } from "../storage/record.ts";
import { notePosted } from "./posted_records.ts";
import { askBackEnd, lapseRefusal } from "./rights.ts";
import type { HttpCaller } from "./route.ts";
import type { TimedRefusal } from "./statuses.ts";
import { type Backpressure, NO_BACKPRESSURE } from "../broker/publishing/pipeline.ts";
import type { Provider } from "../storage/contract.ts";
import type { HttpCore } from "./core.ts";

export type HttpPublishOutcome =
  | { readonly kind: "refused"; readonly refusal: TimedRefusal }
  /** The publish was accepted, and no store, subscriber or other destination took it. */
  | { readonly kind: "unmatched" }
  | {
    readonly kind: "taken";
    /** The message id, or the empty string for a message outside channels that has none. */
    readonly id: string;
    readonly channel: string | undefined;
    /** The offset in the channel, or 0 if the message has none. */
    readonly offset: Offset;
  };

/** A request without a body is often a mistake, so the caller is told what it would have done. */
const NO_GRANT_TO_DELETE: Refusal = {
  ...NO_GRANT,
  reason: `${NO_GRANT.reason}: an empty body deletes the value, so the ACL must allow delete`,
};

/**
 * Publishes a message. It enters the pipeline in this turn, so that messages keep the order of the
 * calls. `outcome` resolves when an MQTT client would get its PUBACK.
 * @param refusedAlready a reason to refuse the message that only the route knows
 */
export function publishFor(
  broker: HttpCore,
  caller: HttpCaller,
  request: PublishRequest,
  refusedAlready?: TimedRefusal,
): Backpressure & { readonly outcome: Promise<HttpPublishOutcome> } {
  const { publisher, context, routes } = broker;
  const { name, user, address } = caller;
  const { promise, resolve } = Promise.withResolvers<HttpPublishOutcome>();
  context.counters.publishesReceived++;
  let refusal = refusedAlready ?? refusalOf(broker, caller, request);
  const bytes = request.payload.length;
  const isLarge = refusal === undefined && bytes > LARGE_MESSAGE_BYTES;
  const reserved = isLarge ? reserveForPublish(broker.providers.values(), bytes, name) : undefined;
  if (isLarge && reserved === undefined) refusal = OUT_OF_MEMORY;
  const holder = routes.holder(request.topic);
  const channel = holder?.name;
  const deletes = bytes === 0 && holder?.kind === "latest";
  let accepted: HttpPublishOutcome = { kind: "unmatched" };
  const callback: PublishCallback = {
    user,
    address,
    taken: ({ messageId: id }, offset) => {
      accepted = { kind: "taken", id, channel, offset };
      if (holder?.kind === "append") notePosted(holder, offset);
    },
    answered: (_token, refusal) => {
      reserved?.release();
      if (deletes && refusal === NO_GRANT) refusal = NO_GRANT_TO_DELETE;
      resolve(refusal === undefined ? accepted : { kind: "refused", refusal });
    },
  };
  if (refusal !== undefined) publisher.refuse(request, name, callback, 0, refusal);
  const { overloaded, fanOut } = refusal === undefined
    ? publisher.publish(request, name, callback, 0, caller.rules)
    : NO_BACKPRESSURE;
  return { outcome: promise, overloaded, fanOut };
}

/** Returns the memory that a publish of this size needs until it is stored, with its payload. */
export function memoryToPublish({ providers }: HttpCore, bytes: number): number {
  if (bytes <= LARGE_MESSAGE_BYTES) return bytes;
  return Math.max(...providers.values().map((provider) => memoryToStore(provider, bytes).all));
}

/**
 * Asks the caller's login back end about a publish. A large one first waits for a cleanup that may
 * make room for it. Give the result to `publishFor` at once.
 */
export async function askAboutPublish(
  { routes, providers }: HttpCore,
  caller: HttpCaller,
  { topic, payload }: PublishRequest,
): Promise<Refusal | undefined> {
  if (payload.length > LARGE_MESSAGE_BYTES) {
    await cleanupBeforePublish(providers.values(), payload.length);
  }
  const { kind } = routes.route(topic);
  if (kind === "refused" || kind === "control") return undefined;
  const channel = routes.holder(topic)?.name;
  return await askBackEnd(caller, { access: "write", topic, channel, empty: payload.length === 0 });
}

/**
 * Nothing may be published for a connection that the broker has closed, as it does before it closes
 * its storage.
 */
export function demandOpen(request: HttpRequest): void {
  if (request.gone()) throw new HttpError(503, "the connection has been closed");
}

export async function untilStorageAccepts(overloaded: Provider | undefined): Promise<void> {
  if (overloaded === undefined || overloaded.accepting) return;
  await new Promise<void>((resolve) => overloaded.onceAccepting(resolve));
}

/** Makes the checks that an MQTT connection makes before the pipeline sees a publish. */
function refusalOf(
  broker: HttpCore,
  caller: HttpCaller,
  request: PublishRequest,
): TimedRefusal | undefined {
  return lapseRefusal(caller) ?? sizeRefusal(broker, request) ?? charge(broker, caller, request) ??
    deniedPublish(caller.rules, request, broker.routes.route(request.topic));
}

/** The budget is the user's, so that neither a new connection nor a new client id refills it. */
function charge(
  { budgets }: HttpCore,
  { user, rules }: HttpCaller,
  { topic, payload }: PublishRequest,
): TimedRefusal | undefined {
  const over = budgets.take({ user, clientId: "" }, rules.rates, payload.length + topic.length);
  return over && {
    ...rateRefusal(over),
    reason: `this user is over its ${over.limit} (${over.perSecond} a second)`,
    waitMs: over.waitMs,
  };
}

export function tooLarge({ context: { limits } }: HttpCore): Refusal {
  return {
    code: Reason.PacketTooLarge,
    reason: `the message is larger than limits.max_message_size (${limits.maxMessageSize})`,
    limit: "max_message_size",
  };
}

/** Returns a refusal if the message would be too large as a PUBLISH packet of MQTT 5. */
export function sizeRefusal(broker: HttpCore, request: PublishRequest): Refusal | undefined {
  return packetBytes(request) > broker.context.limits.maxMessageSize ? tooLarge(broker) : undefined;
}

function packetBytes({ topic, payload, qos, properties: given }: PublishRequest): number {
  const text = (value: string | undefined) => value === undefined ? 0 : 3 + utf8Length(value);
  const withLength = (bytes: number) => bytes + Math.ceil(bytes.toString(2).length / 7);
  let properties = text(given.contentType) + text(given.responseTopic) +
    (given.correlationData === undefined ? 0 : 3 + given.correlationData.length) +
    (given.payloadFormat === undefined ? 0 : 2) + (given.messageExpiry === undefined ? 0 : 5);
  for (const [name, value] of given.userProperties ?? []) {
    properties += 5 + utf8Length(name) + utf8Length(value);
  }
  const packetId = qos === 0 ? 0 : 2;
  return 1 + withLength(2 + utf8Length(topic) + packetId + withLength(properties) + payload.length);
}
