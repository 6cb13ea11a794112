import { readDuration } from "../../config/values/units.ts";
import { fromMilliseconds, type Nanoseconds } from "../../platform/time/clock.ts";
import { parseRfc3339 } from "../../platform/time/rfc3339.ts";
import type { Offset } from "../../storage/record.ts";

export type SeekTarget =
  | { readonly kind: "floor" }
  | { readonly kind: "end" }
  /**
   * The offset is at least 1. The parser sets no upper limit, so the offset can be past the end of
   * the channel, or even Infinity.
   */
  | { readonly kind: "offset"; readonly offset: Offset }
  | { readonly kind: "time"; readonly time: Nanoseconds };

/** Every valid offset, time or duration fits in this size. */
const LONGEST_BYTES = 64;

/**
 * Requested times are clamped to the range that storage can compare, which is 64-bit nanoseconds
 * since 1970.
 */
const EARLIEST: Nanoseconds = 0n;
const LATEST: Nanoseconds = 2n ** 63n - 1n;

/**
 * Returns undefined if the payload is malformed. A duration such as `12h` means that long before
 * `now`. A plain number is an offset and never a time.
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
  // A seek takes one number and one unit, although a configuration accepts more forms.
  if ("ms" in ago && /^[+-]?\d+(ms|[smhd])$/.test(text)) return at(now - fromMilliseconds(ago.ms));
  const moment = parseRfc3339(text);
  return moment === undefined ? undefined : at(moment);
}

/** The forms of a position, for an error message. */
export const POSITIONS =
  "an offset, 0 for the oldest record, -1 for the end, a duration such as 12h, " +
  "or an RFC 3339 time with its zone, such as 2026-01-31T08:00:00Z";

/** Like `parseSeekTarget`, for a parameter of an HTTP request. */
export function seekTargetOf(text: string, now: Nanoseconds): SeekTarget | undefined {
  // The plus sign of a time zone arrives as a space unless it was percent-encoded.
  const written = text.replace(/ (?=\d\d:\d\d$)/, "+");
  return parseSeekTarget(new TextEncoder().encode(written), now);
}

function at(time: Nanoseconds): SeekTarget {
  if (time < EARLIEST) time = EARLIEST;
  if (time > LATEST) time = LATEST;
  return { kind: "time", time };
}
