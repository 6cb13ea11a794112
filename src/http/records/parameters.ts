import { POSITIONS, type SeekTarget, seekTargetOf } from "../../broker/control/seek_target.ts";
import type { Limits } from "../../config/configuration.ts";
import { listed, type RequestHead } from "../../listeners/request_head.ts";
import { percentDecoded } from "../../platform/text/decoding.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { filterFault, levels } from "../../topics/filter.ts";
import { readCursor, type RecordCursor } from "./cursor.ts";
import { ReadRefusal } from "./refusals.ts";

const DEFAULT_PAGE_RECORDS = 1_000;
const MOST_PAGE_RECORDS = 10_000;
/** Each record is compared with every filter, so their number multiplies the work of a read. */
const MOST_READ_FILTERS = 100;

export type ReadStart = SeekTarget | { readonly kind: "cursor"; readonly cursor: RecordCursor };

export interface RecordRange {
  /** Undefined if the caller wants the whole channel. */
  readonly filters: readonly string[] | undefined;
  readonly from: ReadStart | undefined;
  /** The first position that is not read. */
  readonly to: SeekTarget | undefined;
}

export interface RecordQuery extends RecordRange {
  readonly follows: boolean;
  readonly limit: number;
}

export function wantsEvents(head: RequestHead): boolean {
  return listed(head, "accept").some((type) =>
    /^text\/event-stream\s*(;|$)/.test(type) && !/;\s*q=0(\.0*)?\s*$/.test(type)
  );
}

export function readRecordQuery(head: RequestHead, limits: Limits, now: Nanoseconds): RecordQuery {
  const query = queryOf(head.target);
  const follows = wantsEvents(head);
  const [from, to, limit] = ["from", "to", "limit"].map((name) => query.get(name) || undefined);
  if (follows && limit !== undefined) throw malformed("limit is for pages; end a stream with to");
  const filters = query.getAll("filter");
  const range = readRecordRange({ from, to, filters }, limits.maxTopicLevels, now);
  return {
    ...range,
    follows,
    // An EventSource repeats its first address when it reconnects, so the header outranks `from`.
    from: (follows ? lastEventIn(head) : undefined) ?? range.from,
    limit: limitIn(limit),
  };
}

/**
 * @param dashes stands before the name of a parameter in an error
 * @throws ReadRefusal
 */
export function readRecordRange(
  { from, to, filters }: { from?: string; to?: string; filters: readonly string[] },
  maxTopicLevels: number,
  now: Nanoseconds,
  dashes = "",
): RecordRange {
  const start = from === undefined ? undefined : startIn(`${dashes}from`, from, now);
  const end = to === undefined ? undefined : targetIn(`${dashes}to`, to, now);
  if (start !== undefined && end !== undefined && isAfter(start, end)) {
    throw malformed(`${dashes}from is after ${dashes}to`);
  }
  return { filters: filtersIn(filters, maxTopicLevels), from: start, to: end };
}

/**
 * A `+` in a query stands for a space. One that is a whole topic level is taken as the wildcard
 * instead, because that is what somebody who types `filter=plant/+/power` means.
 */
function queryOf(target: string): URLSearchParams {
  const mark = target.indexOf("?");
  const text = mark < 0 ? "" : target.slice(mark + 1);
  if (percentDecoded(text) === undefined) {
    throw malformed("the query is not percent-encoded UTF-8; write % as %25");
  }
  return new URLSearchParams(text.replace(/(?<=[=/])\+(?=$|[&/])/g, "%2B"));
}

function filtersIn(given: readonly string[], maxTopicLevels: number): string[] | undefined {
  const filters = [...new Set(given)].filter((filter) => filter !== "");
  if (filters.length > MOST_READ_FILTERS) {
    throw malformed(`a request may have ${MOST_READ_FILTERS} filters`);
  }
  for (const filter of filters) {
    const fault = levels(filter) > maxTopicLevels
      ? `it has more levels than limits.max_topic_levels (${maxTopicLevels})`
      : filterFault(filter);
    if (fault !== undefined) throw malformed(`filter ${JSON.stringify(filter)}: ${fault}`);
  }
  return filters.length === 0 ? undefined : filters;
}

function startIn(name: string, text: string, now: Nanoseconds): ReadStart {
  const cursor = readCursor(text);
  return cursor === undefined ? targetIn(name, text, now) : { kind: "cursor", cursor };
}

function targetIn(name: string, text: string, now: Nanoseconds): SeekTarget {
  const target = seekTargetOf(text, now);
  if (target !== undefined) return target;
  throw malformed(`${name} must be ${name.endsWith("from") ? "a cursor, " : ""}${POSITIONS}`);
}

function isAfter(from: ReadStart, to: SeekTarget): boolean {
  if (from.kind === "offset" && to.kind === "offset") return from.offset > to.offset;
  return from.kind === "time" && to.kind === "time" && from.time > to.time;
}

function lastEventIn(head: RequestHead): ReadStart | undefined {
  const text = head.fields.get("last-event-id")?.join(",") ?? "";
  if (text === "") return undefined;
  if (/^\d+$/.test(text)) return { kind: "offset", offset: Number(text) + 1 };
  const cursor = readCursor(text);
  if (cursor !== undefined) return { kind: "cursor", cursor };
  throw malformed("Last-Event-ID must be the id of an event, or the offset of the last record");
}

function limitIn(text: string | undefined): number {
  if (text === undefined) return DEFAULT_PAGE_RECORDS;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= MOST_PAGE_RECORDS) return Number(text);
  throw malformed(`limit must be a whole number from 1 to ${MOST_PAGE_RECORDS}`);
}

function malformed(reason: string): ReadRefusal {
  return new ReadRefusal("malformed", reason);
}
