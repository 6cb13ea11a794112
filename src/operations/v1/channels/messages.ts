import { Buffer } from "node:buffer";
import type { QueueChannel } from "../../../broker/channels/queue/channel.ts";
import { adjustForClockStep, type Clock, toMilliseconds } from "../../../platform/time/clock.ts";
import { Pace } from "../../../platform/async/pace.ts";
import type { Job } from "../../../storage/contract.ts";
import type { Message } from "../../../storage/record.ts";
import { HttpError, type HttpResponse } from "../../../listeners/http/message.ts";
import type { Messages, Retriable, WaitingMessage } from "../../views.ts";
import { DEEPEST_SORT, Listing, wholeNumber } from "../listing.ts";
import { payloadFields, PREVIEW_BYTES, shownBytes } from "../payload.ts";

const SHAPE = {
  texts: ["topic", "state", "by"],
  figures: ["id", "attempts", "at", "bytes"],
  order: [],
};

/** The page uses this much of a payload, in a search and when it shows a single message. */
const WHOLE_BYTES = 1024 * 1024;

/**
 * A search through messages stops after this time and returns what it has found. A longer search
 * would reach the HTTP response timeout, which closes the connection.
 */
const SEARCH_MS = 20_000;

const BATCH_JOBS = 256;
const BATCH_BYTES = 512 * 1024;

/** If `payloads` is false, payloads are neither shown nor searched. */
export async function listMessages(
  messages: Messages,
  query: URLSearchParams,
  payloads: boolean,
  clock: Clock,
): Promise<HttpResponse> {
  const only = wholeNumber(query, "id");
  const listing = new Listing<ReturnType<typeof rowOf>>(query, SHAPE, clock);
  // Beyond this depth, sorting would keep every payload of the queue in memory.
  if (listing.sorts && listing.depth > DEEPEST_SORT) {
    throw new HttpError(
      400,
      `sorted messages end at row ${DEEPEST_SORT}; filter them, or reverse the order`,
    );
  }
  const plain = !listing.sorts && !listing.filters && only === undefined;
  const most = plain ? listing.depth : Infinity;
  const decoder = new TextDecoder();
  let searched = 0;
  let complete = true;
  for await (const batch of messages.batches(only, most)) {
    for (const each of batch) {
      const text = payloads && listing.filters
        ? decoder.decode(each.payload.subarray(0, WHOLE_BYTES))
        : "";
      if (listing.matches(each, text)) listing.keep(rowOf(each, only !== undefined));
    }
    if ((searched += batch.length) >= most) break;
    if (!(complete = listing.tookMs < SEARCH_MS)) break;
  }
  listing.total = messages.total;
  if (plain) listing.matched = messages.total;
  return listing.answer({ complete, searched }, ({ start, properties, at, ...row }) => ({
    ...row,
    at: new Date(at ?? NaN),
    ...payloads && { properties, ...payloadFields(start, row.bytes) },
  }));
}

function rowOf(
  { id, topic, state, by, attempts, atMs, payload, properties }: WaitingMessage,
  whole: boolean,
) {
  const start = payload.slice(0, whole ? shownBytes(payload, WHOLE_BYTES) : PREVIEW_BYTES);
  return {
    id,
    topic,
    state,
    by,
    attempts,
    at: atMs || null,
    bytes: payload.length,
    start,
    properties: whole ? properties() : undefined,
  };
}

function contentOf({ topic, payload, messageId, headers, properties }: Message) {
  const { contentType, responseTopic, correlationData } = properties;
  return {
    topic,
    payload,
    properties: () => ({
      message_id: messageId,
      content_type: contentType,
      response_topic: responseTopic,
      correlation_data: correlationData && Buffer.from(correlationData).toString("base64"),
      user_properties: headers.length === 0 ? undefined : headers,
    }),
  };
}

/** Yields the jobs that are in the queue now, or just the one at the offset `only`. */
async function* stored({ store }: QueueChannel, clock: Clock, only?: number): AsyncIterable<Job[]> {
  const pace = new Pace(clock);
  const end = only === undefined ? store.next() : only + 1;
  for (let from = only ?? 0; from < end; await pace.yieldIfDue()) {
    const jobs = await store.read(from, Math.min(BATCH_JOBS, end - from), BATCH_BYTES);
    yield jobs.filter(({ offset }) => offset < end);
    from = (jobs.at(-1)?.offset ?? end) + 1;
  }
}

export function jobsOf(queue: QueueChannel, clock: Clock): Messages {
  const holders = () =>
    new Map(Array.from(queue.held, ({ offer, worker }) => [offer.offset, worker.holder]));
  return {
    total: queue.store.depth(),
    async *batches(only) {
      const held = holders();
      for await (const jobs of stored(queue, clock, only)) {
        yield jobs.map(({ offset, attempts, message }) => ({
          id: offset,
          state: held.has(offset) ? "leased" : "waiting",
          by: held.get(offset) ?? "",
          attempts,
          atMs: toMilliseconds(adjustForClockStep(message.timestamp)),
          ...contentOf(message),
        }));
      }
    },
    async purge(only, done) {
      for await (const jobs of stored(queue, clock, only)) {
        await Promise.all(
          jobs.map(async ({ offset }) => done(Number(await queue.store.discard(offset)))),
        );
      }
      if (only !== undefined && holders().has(only)) return `job ${only} is with a worker`;
    },
  };
}

export function deadLettersOf({ unresolved }: QueueChannel): Retriable {
  return {
    total: unresolved.count(),
    async *batches(only) {
      for await (const records of unresolved.shown(only, only)) {
        yield records.map(({ offset, message }) => {
          const headers = new Map(message.headers);
          return {
            id: offset,
            state: headers.get("saguin-dlq-reason") ?? "lost",
            by: "",
            attempts: Number(headers.get("saguin-dlq-attempts") ?? 0),
            atMs: Date.parse(headers.get("saguin-dlq-at") ?? ""),
            ...contentOf(unresolved.jobOf(message)),
          };
        });
      }
    },
    retry: (only, done) => unresolved.retry(only, done),
    purge: async (only, done) => done(await unresolved.purge(only)),
  };
}
