/** Turns `--from` and `--to` into the part of a stored channel that is exported. */
import type { SearchableLog } from "../../broker/channels/future_records.ts";
import { offsetOfTarget } from "../../broker/control/seek.ts";
import type { SeekTarget } from "../../broker/control/seek_target.ts";
import type { ReadStart, RecordRange } from "../../http/records/parameters.ts";
import { checkCursor, endOffset } from "../../http/records/range.ts";
import { badPosition, ReadRefusal } from "../../http/records/refusals.ts";
import { type Nanoseconds, systemClock as clock } from "../../platform/time/clock.ts";
import {
  type ChannelCounters,
  type ChannelData,
  recordAt,
} from "../../storage/channels/channel_data.ts";
import { ERASED_TOPIC } from "../../storage/erased.ts";
import type { Offset } from "../../storage/record.ts";

export interface ExportRange {
  readonly from: Offset;
  readonly end: Offset;
  /** Values and jobs are chosen by their own times, because they form no log. */
  readonly since?: Nanoseconds | undefined;
  readonly before?: Nanoseconds | undefined;
}

/** @throws ReadRefusal as the HTTP route does */
export async function exportRange(
  source: ChannelData,
  channel: ChannelCounters,
  { from = { kind: "floor" }, to }: RecordRange,
): Promise<ExportRange> {
  if (channel.kind !== "append") return rangeWithoutLog(channel, from, to);
  const store = searchable(source, channel);
  const end = to && await endOffset({ store }, to, clock);
  return { from: await startIn(store, from), end: Math.min(end ?? Infinity, channel.next) };
}

async function startIn(store: SearchableLog, from: ReadStart): Promise<Offset> {
  if (from.kind === "cursor") {
    await checkCursor(store, from.cursor, async (offset) => {
      const page = await store.readFrom(offset, 1, 1);
      const message = page.belowFloor ? undefined : page.records[0]?.message;
      return message?.topic === ERASED_TOPIC ? undefined : message;
    });
    return from.cursor.after + 1;
  }
  const place = await offsetOfTarget(store, from, clock.wall(), clock);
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

/** The searches of a seek read one record at a time, so that is all that `readFrom` returns. */
function searchable(source: ChannelData, channel: ChannelCounters): SearchableLog {
  const { floor, next } = channel;
  return {
    floor: () => floor,
    next: () => next,
    async firstAtOrAfter(time, from = floor) {
      const offset = await source.firstAtOrAfter(channel, time, from);
      return { offset, found: offset < next };
    },
    async readFrom(offset) {
      const record = await recordAt(source, channel, offset);
      return { belowFloor: false, floor, records: record === undefined ? [] : [record] };
    },
  };
}
