/** Turns `--from` and `--to` into the part of a stored channel that is exported. */
import type { SearchableLog } from "../../broker/channels/future_records.ts";
import {
  areHandledFrom,
  offsetAmongDeadLetters,
  offsetOfTarget,
} from "../../broker/control/seek.ts";
import type { SeekTarget } from "../../broker/control/seek_target.ts";
import type { ReadStart, RecordRange } from "../../http/records/parameters.ts";
import { checkCursor, endOffset } from "../../http/records/range.ts";
import { badPosition, ReadRefusal } from "../../http/records/refusals.ts";
import {
  type Nanoseconds,
  systemClock as clock,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import {
  type ChannelCounters,
  type ChannelData,
  OvertakenByRetention,
} from "../../storage/channels/channel_data.ts";
import { ERASED_TOPIC } from "../../storage/logs/erased.ts";
import { type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import { firstDeathSince } from "../../broker/channels/queue/dead_letter_search.ts";
import { bufferCollector } from "../../platform/memory/garbage.ts";
import { DELETED_TIMES, deletedTimesIn } from "../../storage/notes/deleted_times.ts";
import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";

/** A broker deletes about once a second, so a second search is nearly always the last. */
const MOST_SEARCHES = 8;

export interface ExportRange {
  readonly from: Offset;
  readonly end: Offset;
  /** Values and jobs are chosen by their own times, because they form no log. */
  readonly since?: Nanoseconds | undefined;
  readonly before?: Nanoseconds | undefined;
  /** In Unix ms. Set if times are out of order, so that a deleted record was not before `--from`. */
  readonly deletedUntil?: number;
}

/** @throws ReadRefusal as the HTTP route does */
export async function exportRange(
  source: ChannelData,
  channel: ChannelCounters,
  { from = { kind: "floor" }, to }: RecordRange,
): Promise<ExportRange> {
  if (channel.kind !== "append") return rangeWithoutLog(channel, from, to);
  for (let searches = 1;; searches++) {
    const store = searchable(source, channel);
    const [found] = await Promise.allSettled([rangeOfLog(store, channel, from, to)]);
    // A running broker may have deleted the record that the search for a time would have found.
    const current = from.kind === "time" && await source.channel(channel.name) || channel;
    const isSettled = current.floor === channel.floor;
    if (found.status === "fulfilled") {
      if (isSettled || found.value.from > current.floor) return found.value;
    } else if (isSettled || !(found.reason instanceof ReadRefusal)) throw found.reason;
    if (searches === MOST_SEARCHES) throw badPosition("below-floor", store);
    channel = current;
  }
}

/** Returns true if the records from `offset` on were retried or purged during the export. */
export async function wereHandled(
  source: ChannelData,
  name: string,
  offset: Offset,
): Promise<boolean> {
  const channel = name.endsWith(DEAD_LETTER_SUFFIX) ? await source.channel(name) : undefined;
  return channel !== undefined && await areHandledFrom(searchable(source, channel), offset);
}

async function rangeOfLog(
  store: SearchableLog,
  { name, next }: ChannelCounters,
  from: ReadStart,
  to: SeekTarget | undefined,
): Promise<ExportRange> {
  const byDeath = name.endsWith(DEAD_LETTER_SUFFIX);
  const end = byDeath && to?.kind === "time" && to.time <= clock.wall()
    ? (await firstDeathSince(store, clock, to.time)).offset
    : to && await endOffset({ store }, to, clock);
  const range = { from: await startIn(store, from, byDeath), end: Math.min(end ?? next, next) };
  if (from.kind !== "time") return range;
  // Damage to the note must not stop an export that does not depend on it.
  const [deleted] = await Promise.allSettled([store.deletedTimes()]);
  const times = deleted.status === "fulfilled" ? deleted.value : undefined;
  const latest = (times?.beforeHandled ?? times)?.latest || -1;
  return latest < toMilliseconds(from.time) ? range : { ...range, deletedUntil: latest };
}

async function startIn(store: SearchableLog, from: ReadStart, byDeath: boolean): Promise<Offset> {
  if (from.kind === "cursor") {
    if (byDeath && await areHandledFrom(store, from.cursor.after + 1)) return store.floor();
    await checkCursor(store, from.cursor, async (offset) => {
      const page = await store.readFrom(offset, 1, 1);
      const message = page.belowFloor ? undefined : page.records[0]?.message;
      return message?.topic === ERASED_TOPIC ? undefined : message;
    });
    return from.cursor.after + 1;
  }
  const find = byDeath ? offsetAmongDeadLetters : offsetOfTarget;
  const place = await find(store, from, clock.wall(), clock);
  if (typeof place === "number") return place;
  throw badPosition(place.word === "below-floor" ? "below-floor" : "beyond-end", store);
}

function rangeWithoutLog(
  { kind, next }: ChannelCounters,
  from: ReadStart,
  to: SeekTarget | undefined,
): ExportRange {
  if (from.kind === "cursor") {
    throw new ReadRefusal("not-a-log", `a ${kind} channel has no cursors`);
  }
  const offsetOf = (target: SeekTarget | undefined, otherwise: Offset) => {
    if (target?.kind === "offset") return Math.min(target.offset, Number.MAX_SAFE_INTEGER);
    return target?.kind === "floor" ? 0 : target?.kind === "end" ? next : otherwise;
  };
  return {
    from: offsetOf(from, 0),
    // A value that is replaced during the export gets a new offset, and must not be left out.
    end: offsetOf(to, kind === "latest" ? Infinity : next),
    since: from.kind === "time" ? from.time : undefined,
    before: to?.kind === "time" ? to.time : undefined,
  };
}

/** `readFrom` leaves out damaged records, which the export names if they are in its range. */
function searchable(source: ChannelData, channel: ChannelCounters): SearchableLog {
  const { floor, next } = channel;
  const collectBuffers = bufferCollector();
  return {
    floor: () => floor,
    next: () => next,
    async firstAtOrAfter(time, from = floor) {
      const offset = await source.firstAtOrAfter(channel, time, from);
      return { offset, found: offset < next };
    },
    async readFrom(from, max, maxBytes) {
      if (from < floor) return { belowFloor: true, floor };
      if (collectBuffers()) await new Promise((resolve) => setTimeout(resolve));
      const records: StoredRecord[] = [];
      let bytes = 0;
      try {
        for await (const page of source.pages(channel, { from, end: Math.min(next, from + max) })) {
          for (const found of page) {
            if ("damage" in found) continue;
            records.push(found);
            bytes += recordSize(found.message);
          }
          if (bytes >= maxBytes) break;
        }
      } catch (error) {
        if (!(error instanceof OvertakenByRetention)) throw error;
        return { belowFloor: true, floor: error.floor };
      }
      return { belowFloor: false, floor, records };
    },
    async deletedTimes() {
      const note = await source.value(DELETED_TIMES.store, channel.name);
      return deletedTimesIn(channel.name, [floor, note?.message]);
    },
  };
}
