import { Buffer } from "node:buffer";
import { StorageFailure } from "../../storage/contract.ts";
import { asDelivered } from "../channel/deliveries.ts";
import { bodyOf } from "../message.ts";
import type { Publishing } from "../publishing/publishing.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import type { QueueItem } from "../queues/source.ts";
import { type AmqpRefusal, isRefusal, Reply } from "../reply.ts";
import type { VirtualHost } from "../virtual_host.ts";
import { composeMessage, notesOf } from "../wire/properties.ts";
import { wholeText } from "../wire/text.ts";
import {
  ApiError,
  countFrom,
  type Json,
  propertiesFrom,
  propertiesJson,
  shortFrom,
  wordFrom,
} from "./json.ts";
import { NO_AMQP_MEMORY } from "../memory_use.ts";
import { OUT_OF_MEMORY } from "../../broker/memory_use.ts";

const MOST_MESSAGES = 10_000;
const MOST_BYTES = 16 * 1024 * 1024;

/** The properties must reach a consumer in one frame. */
const LARGEST_PROPERTIES = 64 * 1024;

const LOOKING = ["ack_requeue_true", "reject_requeue_true"];
const TAKING = ["ack_requeue_false", "reject_requeue_false"];

/** The ACL file does not apply to an operator, who has no AMQP user name. */
export const OPERATOR = { user: null, claimedUser: "", replyAddress: undefined };

export function granted<T>(outcome: T | AmqpRefusal): T {
  if (!isRefusal(outcome)) return outcome;
  const { code, detail } = outcome;
  const unable = code === Reply.ResourceError || code === Reply.InternalError;
  throw new ApiError(code === Reply.NotFound ? 404 : unable ? 503 : 400, detail);
}

export function takesMessages({ ackmode }: Json): boolean {
  return TAKING.some((mode) => mode === ackmode);
}

/** With an `ackmode` that requeues, messages are only read and are not marked as redelivered. */
export async function getMessages(
  host: VirtualHost,
  queue: AmqpQueue,
  body: Json,
): Promise<Json[]> {
  const mode = wordFrom(body.ackmode, "ackmode", [...LOOKING, ...TAKING]);
  const count = countFrom(body.count ?? 1, "count", MOST_MESSAGES);
  const encoding = wordFrom(body.encoding, "encoding", ["auto", "base64"]);
  const truncate = body.truncate === undefined ? Infinity : countFrom(body.truncate, "truncate");
  const ready = queue.messageCount;
  const shown: Json[] = [];
  let bytes = 0;
  for await (const item of LOOKING.includes(mode) ? queue.peek(count) : taken(queue, count)) {
    const message = asDelivered(item);
    host.responseTopics.delivered(OPERATOR.user, message, item.restored);
    if (mode === "ack_requeue_false") queue.acknowledged(item);
    if (mode === "reject_requeue_false") queue.discarded(item);
    const payload = bodyOf(message).subarray(0, truncate);
    const text = encoding === "auto" ? wholeText(payload) : undefined;
    shown.push({
      payload_bytes: bodyOf(message).length,
      redelivered: item.redelivered,
      exchange: message.exchange,
      routing_key: message.routingKey,
      message_count: Math.max(0, ready - shown.length - 1),
      properties: propertiesJson(message),
      payload: text ?? Buffer.from(payload).toString("base64"),
      payload_encoding: text === undefined ? "base64" : "string",
    });
    if ((bytes += message.propertyBytes + payload.length) > MOST_BYTES) break;
  }
  return shown;
}

async function* taken(queue: AmqpQueue, count: number): AsyncIterable<QueueItem> {
  while (count-- > 0) {
    const item = await queue.take();
    if (item === undefined) return;
    yield item;
  }
}

/** Waits until the message is stored, as for a publisher confirm. Returns whether it was routed. */
export async function publishMessage(
  { publishing, maxMessageSize }: {
    readonly publishing: Publishing;
    readonly maxMessageSize: number;
  },
  exchange: string,
  body: Json,
): Promise<boolean> {
  const address = { exchange, routingKey: shortFrom(body.routing_key, "routing_key") };
  const message = composeMessage(address, propertiesFrom(body.properties), payloadFrom(body));
  if (bodyOf(message).length > maxMessageSize || message.propertyBytes > LARGEST_PROPERTIES) {
    const reason = `a payload may have ${maxMessageSize} bytes, properties ${LARGEST_PROPERTIES}`;
    throw new ApiError(400, reason);
  }
  const publication = publishing.place(
    granted(publishing.accept(message, notesOf(message), OPERATOR)),
    true,
  );
  granted(publication.denied);
  const { full } = publication;
  if (full?.bound === "broker.limits.memory") {
    publication.withdraw();
    granted(NO_AMQP_MEMORY);
  }
  const failure = full === undefined
    ? await publishing.commit([publication], [])
    : { reason: `queue '${full.queue.name}' is full, by ${full.bound}` };
  if (failure !== undefined) {
    publication.withdraw();
    throw failure instanceof StorageFailure
      ? failure
      : new ApiError(failure === OUT_OF_MEMORY ? 503 : 400, failure.reason);
  }
  publication.enqueue();
  return publication.routed;
}

function payloadFrom({ payload, payload_encoding }: Json): Uint8Array {
  if (typeof payload !== "string") throw new ApiError(400, "payload is not a text");
  if (wordFrom(payload_encoding, "payload_encoding", ["string", "base64"]) === "string") {
    return Buffer.from(payload);
  }
  if (/[^A-Za-z0-9+/=\s]/.test(payload)) throw new ApiError(400, "payload is not base64");
  return Buffer.from(payload, "base64");
}
