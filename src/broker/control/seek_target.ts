import { readDuration } from "../../config/units.ts";
import { fromMilliseconds, type Nanoseconds } from "../../platform/clock.ts";
import { readMoment } from "../../platform/moment.ts";
import type { Offset } from "../../storage/record.ts";

/** Where a seek leads, before anything of the channel is known. */
export type SeekTarget =
  | { readonly kind: "floor" }
  | { readonly kind: "end" }
  /** At least 1; may be far beyond any offset, then Infinity. */
  | { readonly kind: "offset"; readonly offset: Offset }
  | { readonly kind: "time"; readonly time: Nanoseconds };

/** No form that is read is longer. */
const LONGEST_BYTES = 64;

/** The times a store can compare: signed 64-bit nanoseconds from 1970 on. */
const EARLIEST: Nanoseconds = 0n;
const LATEST: Nanoseconds = 2n ** 63n - 1n;

/**
 * The target a seek's payload names; undefined when it is malformed. `now` is where durations
 * count back from; digits alone are always an offset.
 */
export function parseSeekTarget(payload: Uint8Array, now: Nanoseconds): SeekTarget | undefined {
  if (payload.byteLength === 0 || payload.byteLength > LONGEST_BYTES) return undefined;
  const text = String.fromCharCode(...payload);
  if (text === "-1") return { kind: "end" };
  if (/^\d+$/.test(text)) {
    const offset = Number(text);
    return offset === 0 ? { kind: "floor" } : { kind: "offset", offset };
  }
  const ago = readDuration(text.replace(/^[+-]/, ""));
  if ("ms" in ago) return at(now - fromMilliseconds(ago.ms));
  const moment = readMoment(text);
  return moment === undefined ? undefined : at(moment);
}

function at(time: Nanoseconds): SeekTarget {
  if (time < EARLIEST) time = EARLIEST;
  if (time > LATEST) time = LATEST;
  return { kind: "time", time };
}
