/** `GET /v1/channels/<name>/records`: a range of an `append` channel, as a page or as events. */
import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import { type HttpRequest, type HttpResponse, jsonResponse } from "../../listeners/http/message.ts";
import { flushedEnd } from "../../storage/contract.ts";
import { flushPosted } from "../posted_records.ts";
import { QUEUE_FORM } from "../../topics/queue_filter.ts";
import type { ApplicationRoute, HttpCall } from "../route.ts";
import { refusalResponse } from "../statuses.ts";
import { errorEvent, eventResponse, RecordEvents } from "./event_stream.ts";
import { admitReader } from "./open_readers.ts";
import { pageResponse } from "./page.ts";
import { readRecordQuery, type ReadStart, type RecordQuery, wantsEvents } from "./parameters.ts";
import { endOffset, startOffset } from "./range.ts";
import { RecordReader } from "./reader.ts";
import { ReadRefusal, refusalFor } from "./refusals.ts";
import { ReadRights } from "./rights.ts";
import type { HttpCore } from "../core.ts";

export const RECORDS_ROUTE: ApplicationRoute = {
  method: "GET",
  path: "/v1/channels/{name}/records",
  query: ["filter", "from", "to", "limit"],
  unavailable,
  async answer(call) {
    const { broker: { context: { limits, clock, log } }, request } = call;
    try {
      return await answerQuery(call, readRecordQuery(request.head, limits, clock.wall()));
    } catch (error) {
      const refusal = refusalFor(error, call.names.name, log);
      if (refusal.word === "unavailable") return unavailable(request, refusal.message);
      return jsonResponse(refusal.status, refusal.body);
    }
  },
};

function unavailable({ head }: HttpRequest, reason: string): HttpResponse {
  const refusal = new ReadRefusal("unavailable", reason);
  // An EventSource gives up for good at any status but 200, and this failure will pass.
  if (wantsEvents(head)) return eventResponse(errorEvent(refusal));
  return refusalResponse(refusal.status, refusal.body);
}

async function answerQuery(call: HttpCall, query: RecordQuery): Promise<HttpResponse> {
  const { context } = call.broker;
  const reader = await openReader(call, query);
  if (!query.follows) return await pageResponse(reader, query.limit, context);
  // This status tells an EventSource that has read its whole range not to connect again.
  if (reader.at >= reader.end) return { ...eventResponse(new Uint8Array()), status: 204 };
  return eventResponse(new RecordEvents(reader, query.to, context));
}

async function openReader(
  { broker, caller, names }: HttpCall,
  { follows, filters, from, to }: RecordQuery,
): Promise<RecordReader> {
  const { context, routes } = broker;
  const channel = logNamed(broker, names.name);
  const rights = new ReadRights(caller, channel, routes, broker.access);
  await rights.admit(filters);
  await flushPosted(channel);
  admitReader(caller.user);
  // A stream starts where a new subscriber of the channel does.
  const start: ReadStart = from ??
    { kind: follows && channel.policy.start === "tail" ? "end" : "floor" };
  const offset = await startOffset(channel, start, rights.choosesStart, context.clock);
  const end = to === undefined ? undefined : await endOffset(channel, to, context.clock);
  const reader = new RecordReader(channel, filters, rights, {
    offset,
    cursor: start.kind === "cursor" ? start.cursor : undefined,
    atFloor: start.kind === "floor",
  }, context);
  reader.end = Math.min(end ?? Infinity, follows ? Infinity : flushedEnd(channel.store));
  return reader;
}

function logNamed({ routes }: HttpCore, name: string): AppendChannel {
  const channel = routes.channel(name);
  if (channel === undefined) throw new ReadRefusal("no-channel", `there is no channel ${name}`);
  if (channel.kind === "append") return channel;
  const instead = channel.kind === "latest"
    ? "read a topic's value with GET /v1/topics/<topic>"
    : `its workers subscribe to ${QUEUE_FORM}${name}, and its dead letters are in ${name}__dlq`;
  throw new ReadRefusal(
    "not-a-log",
    `${name} is a ${channel.kind} channel and keeps no log of records; ${instead}`,
  );
}
