import { Buffer } from "node:buffer";
import { receivedMs, TopicRecords } from "../broker/channels/append/topic_records.ts";
import { Reason, type Refusal } from "../broker/refusals/reason.ts";
import { traceRefusal } from "../broker/refusals/refusing.ts";
import { isExpired } from "../broker/session/delivery.ts";
import { HttpError, type HttpResponse } from "../listeners/http/message.ts";
import { flushedEnd } from "../storage/contract.ts";
import { flushPosted } from "./posted_records.ts";
import type { StoredRecord } from "../storage/record.ts";
import { isSystem, topicFault } from "../topics/filter.ts";
import { recordJson } from "./records/record_json.ts";
import { askBackEnd, lapseRefusal } from "./rights.ts";
import type { ApplicationRoute, HttpCaller } from "./route.ts";
import { RequestRefused } from "./statuses.ts";
import { type HeldValue, SMALL_VALUE_BYTES, ValueReadQueue } from "./value_reads.ts";
import type { HttpCore } from "./core.ts";

/** The search of a log can be long, so other values do not wait behind it. */
const searches = new ValueReadQueue();
const lookUps = new ValueReadQueue();

/**
 * The Content Types that are passed on. No browser runs any of them as a page, a script or a style
 * sheet. Every other value is sent as `application/octet-stream`.
 */
const HARMLESS_TYPE = new RegExp(
  "^(text/(plain|csv)|application/(json|cbor|x-protobuf|[a-z0-9.-]{1,60}\\+(json|cbor))|" +
    'image/(png|jpeg|gif|webp))( ?; ?charset="?[a-z0-9-]{1,20}"?)?$',
  "i",
);

export const VALUE_ROUTE: ApplicationRoute = {
  method: "GET",
  path: "/v1/topics/{topic}",
  query: ["format"],
  async answer({ broker, request, caller, names: { topic } }) {
    const format = request.query.get("format") ?? "raw";
    if (format !== "raw" && format !== "json") throw new HttpError(400, "format is raw or json");
    const refusal = nameRefusal(broker, topic) ?? await readRefusal(broker, caller, topic);
    if (refusal !== undefined) {
      const { name: clientId, user, address } = caller;
      traceRefusal(broker.context, "subscription", { clientId, user, topic, address }, refusal);
      throw new RequestRefused(refusal);
    }
    const reads = broker.routes.holder(topic)?.kind === "append" ? searches : lookUps;
    const largest = broker.context.limits.maxMessageSize;
    const value = await reads.take(topic, caller.name, largest, () => currentRecord(broker, topic));
    if (value === undefined) throw new HttpError(404, "this topic has no current value");
    return valueResponse(broker, value, format);
  },
};

function nameRefusal({ routes }: HttpCore, topic: string): Refusal | undefined {
  const code = Reason.TopicNameInvalid;
  if (topic.startsWith("$saguin/")) return { code, reason: "a control topic has no value" };
  if (!isSystem(topic)) return routes.topicRefusal(topic);
  const reason = topicFault(topic);
  return reason === undefined ? undefined : { code, reason };
}

/** A caller may read the value if an MQTT client could subscribe to the topic and receive it. */
async function readRefusal(
  { routes, access }: HttpCore,
  caller: HttpCaller,
  topic: string,
): Promise<Refusal | undefined> {
  const channel = routes.holder(topic);
  const refusal = await askBackEnd(
    caller,
    { access: "subscribe", topic },
    { access: "read", topic, channel: channel?.name },
  ) ?? lapseRefusal(caller);
  if (refusal !== undefined) return refusal;
  const { rules } = caller;
  const code = Reason.NotAuthorized;
  if (!rules.maySubscribe(topic) || !rules.mayRead(topic, channel?.name)) {
    access.refusedRead(rules, topic, channel?.name);
    return { code, reason: "no grant to read this topic" };
  }
  // A new subscriber of such a channel gets none of its old records.
  if (channel?.kind === "append" && channel.policy.start === "tail") {
    const reason = `the old records of channel ${channel.name} need the right to seek`;
    if (!rules.maySeek(channel.name)) return { code, reason };
  }
  return undefined;
}

/**
 * Returns the retained message of a topic, its value in a `latest` channel, or its newest flushed
 * record in an `append` channel. The offset is 0 outside channels.
 * @throws HttpError for a topic of a queue, or StorageFailure
 */
async function currentRecord(broker: HttpCore, topic: string): Promise<StoredRecord | undefined> {
  const channel = broker.routes.holder(topic);
  if (channel?.kind === "queue") {
    throw new HttpError(
      409,
      `this topic is in the queue ${channel.name}, whose jobs are no values`,
    );
  }
  if (channel?.kind === "append") {
    await flushPosted(channel);
    const records = await TopicRecords.open(channel, topic, {
      from: undefined,
      to: undefined,
    });
    return (await records.newest(1, (record) => record, flushedEnd(channel.store)))[0];
  }
  const record = await (channel?.store ?? broker.retained).get(topic);
  if (record === undefined) {
    const message = isSystem(topic) ? broker.system.current(topic) : undefined;
    return message && { offset: 0, message };
  }
  const { message } = record;
  const isOver = channel?.isPast(message) ?? isExpired(message, broker.context.clock.wall());
  if (isOver || message.payload.length === 0) return undefined;
  return channel === undefined ? { offset: 0, message } : record;
}

function valueResponse(
  broker: HttpCore,
  { record, release }: HeldValue,
  format: "raw" | "json",
): HttpResponse {
  const { offset, message } = record;
  const { payload, properties: { contentType = "" } } = message;
  const headers: [string, string][] = [];
  if (offset > 0) headers.push(["Saguin-Offset", `${offset}`]);
  if (message.timestamp !== 0n) headers.push(["Saguin-Received", `${receivedMs(message)}`]);
  const type = HARMLESS_TYPE.test(contentType) ? contentType : "application/octet-stream";
  const head = { status: 200, contentType: format === "json" ? "application/json" : type, headers };
  const parts: IteratorObject<Uint8Array> = format === "json"
    ? recordJson(record, broker.context.clock).map((part) => Buffer.from(part))
    : [payload].values();
  if (payload.length <= SMALL_VALUE_BYTES) return { ...head, body: Buffer.concat([...parts]) };
  const pieces = async function* () {
    yield* parts;
  }();
  const length = format === "json" ? undefined : payload.length;
  return { ...head, body: { length, pieces, close: release } };
}
