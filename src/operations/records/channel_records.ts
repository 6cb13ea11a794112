/** The route `messages/channel`: a page of a channel's records, newest first, or one whole record. */
import type { Channel } from "../../broker/channels/channel.ts";
import { recordFields } from "../../broker/channels/record_fields.ts";
import { POSITIONS, type SeekTarget, seekTargetOf } from "../../broker/control/seek_target.ts";
import { HttpError, type HttpResponse, jsonResponse } from "../../listeners/http/message.ts";
import { reserveForAnswer } from "../answer_memory.ts";
import { type Clock, toMilliseconds, withoutStep } from "../../platform/time/clock.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";
import { filterFault } from "../../topics/filter.ts";
import type { OperationsCore } from "../core.ts";
import { wholeNumber } from "../v1/listing.ts";
import { payloadFields, PREVIEW_BYTES, shownBytes } from "../v1/payload.ts";
import type { RecordChoice } from "./log_search.ts";
import { neighboursOf, offsetAtTime } from "./neighbours.ts";
import { timeOfDeath } from "../../broker/channels/queue/dead_letter_search.ts";

const DEFAULT_ROWS = 25;
const MOST_ROWS = 100;
/** A jump shows this many newer records above the one that it has found. */
const ROWS_ABOVE = 2;
/** A browser becomes slow with a longer payload. */
const SHOWN_BYTES = 256 * 1024;
/** Reserved for one request. It covers a page of records and the answer. */
const WORK_BYTES = 4 * 1024 * 1024;

/**
 * @param reads tells which topics the caller may see, unless it may see all
 * @throws HttpError or StorageFailure
 */
export async function channelRecords(
  broker: OperationsCore,
  query: URLSearchParams,
  reads: (topic: string) => boolean = () => true,
): Promise<HttpResponse> {
  const { clock } = broker.context;
  const channel = broker.routes.channel(query.get("channel") ?? "");
  if (channel === undefined) throw new HttpError(404, "there is no such channel");
  if (["at", "before", "from", "offset"].filter((name) => query.has(name)).length > 1) {
    throw new HttpError(400, "give only one of at, before, from and offset");
  }
  const filter = query.get("filter") || undefined;
  const fault = filter && filterFault(filter);
  if (fault) throw new HttpError(400, `filter is no topic filter: ${fault}`);
  const queue = broker.channels.filter((each) => each.kind === "queue")
    .find(({ deadLetters }) => deadLetters === channel);
  const offset = wholeNumber(query, "offset");
  const choice = {
    filters: filter === undefined ? undefined : [filter],
    // A dead letter that was retried or deleted may still be in the log.
    shows: ({ offset, message }: StoredRecord) =>
      reads(message.topic) && (channel.kind !== "latest" || channel.holds(message.topic)) &&
      queue?.unresolved.count(offset, offset + 1) !== 0,
    rowOf: (record: StoredRecord) =>
      rowOf(record, record.offset === offset, queue !== undefined, clock),
  };
  const reservations = [reserveForAnswer(WORK_BYTES)];
  try {
    const began = clock.monotonic();
    const { rows, ...places } = offset === undefined
      ? await pageOf(channel, query, choice, clock)
      : await oneRecord(channel, offset, choice, clock);
    // A large picture is held as bytes, as base64 and as the answer.
    const needed = 4 * (rows.at(0)?.shownBytes ?? 0);
    if (needed > WORK_BYTES) reservations.push(reserveForAnswer(needed - WORK_BYTES));
    return jsonResponse(200, {
      channel: channel.name,
      type: channel.kind,
      dead_letters_of: queue?.name,
      floor: channel.store.floor(),
      end: channel.store.next(),
      rows: rows.map(({ fields }) => fields()),
      ...places,
      took_ms: Math.round(clock.monotonic() - began),
    });
  } finally {
    for (const each of reservations) each.release();
  }
}

type ChannelRecordRow = ReturnType<typeof rowOf>;

/** A search drops most of its rows again, so a row is put into words only when it is sent. */
function rowOf(record: StoredRecord, whole: boolean, isDeadLetter: boolean, clock: Clock) {
  const { payload, clientId, bridge } = record.message;
  const { properties, ...head } = recordFields(record, clock);
  return lazyRow(
    {
      ...head,
      ...isDeadLetter && { died_at: toMilliseconds(timeOfDeath(record.message, clock.wall())) },
      ...whole && { properties },
      publisher: bridge ? `bridge ${bridge}` : clientId,
      bytes: payload.length,
    },
    new Uint8Array(payload.subarray(0, whole ? shownBytes(payload, SHOWN_BYTES) : PREVIEW_BYTES)),
  );
}

/** Its closure holds only the start of the payload, and not the record. */
function lazyRow<Head extends { offset: Offset; bytes: number }>(head: Head, start: Uint8Array) {
  return {
    offset: head.offset,
    shownBytes: start.length,
    fields: () => ({ ...head, ...payloadFields(start, head.bytes) }),
  };
}

async function oneRecord(
  channel: Channel,
  offset: Offset,
  choice: RecordChoice<ChannelRecordRow>,
  clock: Clock,
) {
  const { newer: { rows, complete } } = await neighboursOf(channel, offset, [0, 1], choice, clock);
  if (rows[0]?.offset === offset) return { rows };
  if (!complete && channel.kind === "latest") {
    throw new HttpError(409, "the channel has too many values to find an offset; give a filter");
  }
  throw new HttpError(404, "the channel has no such record");
}

async function pageOf(
  channel: Channel,
  query: URLSearchParams,
  choice: RecordChoice<ChannelRecordRow>,
  clock: Clock,
) {
  const { store } = channel;
  const limit = wholeNumber(query, "limit", MOST_ROWS) ?? DEFAULT_ROWS;
  const at = query.get("at");
  const from = wholeNumber(query, "from");
  const asked = at === null
    ? from ?? wholeNumber(query, "before") ?? Infinity
    : await withoutStep(clock, () => offsetOf(channel, targetIn(at, clock), choice, clock));
  const end = store.next();
  const place = Math.max(store.floor(), Math.min(asked, end));
  const counts = [from ? 0 : limit, from || at !== null ? limit : 0] as const;
  const { older, newer } = await neighboursOf(channel, place, counts, choice, clock);
  const above = newer.rows.slice(0, from ? limit : ROWS_ABOVE + 1);
  const below = older.rows.slice(0, limit - above.length);
  const top = newer.rows[above.length]?.offset ?? newer.reached;
  const bottom = below.length < older.rows.length ? below.at(-1)?.offset ?? place : older.reached;
  return {
    rows: [...above.toReversed(), ...below],
    ...at !== null && { found: above[0]?.offset ?? null },
    older: bottom > store.floor() ? bottom : null,
    newer: top < end ? top : null,
    complete: older.complete && newer.complete,
  };
}

function targetIn(text: string, clock: Clock): SeekTarget {
  const target = seekTargetOf(text, clock.wall());
  if (target === undefined) throw new HttpError(400, `at must be ${POSITIONS}`);
  return target;
}

/** Unlike a seek, a look at a place outside the channel goes to the nearest record. */
async function offsetOf(
  channel: Channel,
  target: SeekTarget,
  choice: RecordChoice<unknown>,
  clock: Clock,
): Promise<Offset> {
  if (target.kind === "time") return await offsetAtTime(channel, target.time, choice, clock);
  return target.kind === "offset" ? target.offset : target.kind === "floor" ? 0 : Infinity;
}
