// How a pin shows a value: with few digits, with its unit, and with a mark if it is stale.
import { isSilence } from "../../src/operations/topics/measurements.ts";
import { type Content, h } from "../dom.ts";
import { duration, fullTime, measured } from "../figures.ts";
import { type DeviceAnswer, invalidCell, timeOf } from "../open_table.ts";
import { feed, state } from "../state.ts";
import { badge } from "../table.ts";
import type { DrawnLine } from "./picture.ts";
import { PERIODS } from "./plot.ts";
import type { SourceData } from "./traces.ts";

const placesFor = (size: number, digits: number) =>
  size > 0 ? digits - 1 - Math.floor(Math.log10(size)) : 0;

/** Keeps three digits, and up to two more if a line moves only in those, as 49.98 Hz does. */
export function briefFormat({ trace, data }: DrawnLine, unit = ""): typeof measured {
  const values = trace.points.map(({ value }) => value);
  const spread = data.kind === "measurement" ? Math.max(...values) - Math.min(...values) : 0;
  return (value, decimals = Infinity) => {
    if (typeof value !== "number") return measured(value);
    const usual = placesFor(Math.abs(value), 3);
    const places = Math.max(0, usual, Math.min(usual + 2, placesFor(spread, 2)));
    return `${measured(value, Math.min(places, decimals))} ${unit}`.trim();
  };
}

/** Returns the list of a table's devices, and those of them that the line has. */
function devicesOf({ name, data: { devices } }: DrawnLine) {
  const answer = devices &&
    feed<DeviceAnswer>(devices.route, devices.route, { everyMs: 30_000 }).body;
  return { answer, own: answer?.rows.filter((row) => devices!.nameOf(row) === name) ?? [] };
}

/** Returns the time of the last value, if the next one is overdue. */
function staleSince(line: DrawnLine): number | undefined {
  const { trace: { points, lastTimes }, data } = line;
  const last = lastTimes?.at(-1);
  if (last !== undefined) return isSilence(state.me.now_ms - last, lastTimes!) ? last : undefined;
  const { per, bucketMs = per ? PERIODS[per] : 0 } = data;
  const { own } = devicesOf(line);
  if (own.length > 0 && own.every((row) => row._silent === 1 || row._dead === 1)) {
    return Math.max(...own.map(timeOf));
  }
  // A device may go on without this field. The points show that, though buckets show it late.
  if (data.kind === "state" || points.length === 0) return undefined;
  const end = points.at(-1)!.at + bucketMs;
  return isSilence(state.me.now_ms - end, points.map(({ at }) => at)) ? end : undefined;
}

function staleBadge(since: number | undefined): Content {
  return since !== undefined &&
    badge(`stale, ${duration((state.me.now_ms - since) / 1_000)} old`, "warn");
}

/** Returns the start of the silence in which a timeline ends. */
function silentSince({ trace: { silences } }: DrawnLine): number | undefined {
  return silences?.find(({ to }) => to === Infinity)?.from;
}

/** Marks the last number of a device that has since said that it has none. */
function gapMark({ trace: { gaps } }: DrawnLine): Content {
  return gaps?.at(-1)?.to === Infinity && badge("ended", "warn");
}

/** Stands for the last reading of a device that has since sent an invalid value. */
export function invalidMark(line: DrawnLine): Content {
  const { answer, own } = devicesOf(line);
  // That a device is gone says more than its last value.
  const isThere = own.length === 1 && own[0]._silent !== 1 && own[0]._dead !== 1;
  return isThere && invalidCell(answer!, own[0], line.data.field) !== undefined &&
    badge("invalid", "warn");
}

export function staleMark(line: DrawnLine): Content {
  return gapMark(line) || staleBadge(silentSince(line) ?? staleSince(line));
}

/** Marks the last value of a plot that ends in a silence or a gap. */
export function silenceMark(line: DrawnLine): Content {
  return gapMark(line) || silentSince(line) !== undefined && badge("stale", "warn");
}

/** A pin names so many devices that have no reading in its range. */
const MOST_ABSENT = 8;

export function absentDevices({ absent = [], traces }: SourceData): Content {
  const hasOthers = absent.length + traces.length > 1;
  const more = absent.length - MOST_ABSENT;
  return [
    absent.toSorted((a, b) => b.lastAt - a.lastAt).slice(0, MOST_ABSENT)
      .map(({ name, lastAt, isStale }) =>
        h(
          "p.about.absent",
          null,
          hasOthers ? [h("bdi", null, name), " has"] : "The device has",
          ` no reading since ${fullTime(lastAt)}.`,
          isStale && staleBadge(lastAt),
        )
      ),
    more > 0 && h("p.about", null, `Devices with an older last reading: ${more}.`),
  ];
}
