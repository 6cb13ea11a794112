/**
 * The stored form of a position's `filterProgress`, which is `<checksum> <JSON>`. The JSON names the offset
 * and the ranges that it was saved with, and is stale beside any others.
 *
 * Before SQLite's schema 23 and PostgreSQL's version 3, the text began with a stamp of `lastSeen`, and was
 * also stale beside any other time. Checks and migrations read such data as it is.
 */
import type { Position } from "../contract.ts";
import { textChecksum } from "../hashes/fnv.ts";
import type { Offset } from "../record.ts";
import { rangesText } from "./acknowledged_ranges.ts";
import type { FilterProgress } from "./filter_progress.ts";

/** This reads as an empty value beside any position. */
export const EMPTY_PROGRESS = "";
/** A copy has this for a garbled value, whose type or bytes a database might refuse. */
export const GARBLED_PROGRESS = "garbled";

export const STAMP_MODULUS = 97n;
const HEAD = /^(?:((-?\d{1,20}):\S+) )?(\w+) /;

/** Offsets are differences from the position, or in a list from the entry before. */
type PackedProgress = [
  offset: Offset,
  rangesChecksum: number,
  beginnings?: [offset: number, endsAt?: number][] | null,
  starts?: [filter: string, start: number][] | null,
  passed?: [filter: string, bounds: number[], count?: number, indices?: readonly number[]][] | null,
  unacknowledged?: number[] | null,
  acknowledged?: number[] | null,
  reached?: number,
];

export function progressText(position: Position): string | null {
  const json = progressJson(position);
  return json === undefined ? null : `${checksumOf(json)} ${json}`;
}

/** A snapshot stores only this part, since its file has a checksum and is always written whole. */
export function progressJson(position: Position): string | undefined {
  if (position.filterProgress === undefined) return undefined;
  const packed = pack(position, position.filterProgress);
  return JSON.stringify(packed.slice(0, packed.findLastIndex((it) => it !== undefined) + 1));
}

/** @throws SyntaxError or TypeError if `progressJson` did not write the text */
export function parseProgress(json: string): FilterProgress {
  return unpack(JSON.parse(json));
}

/** Adds a stored value to its position. One that is garbled or stale reads as empty. */
export function withProgress(position: Position, text: unknown): Position {
  if (text === null || text === undefined) return position;
  const parts = soundParts(text);
  const hasOtherTime = parts?.stamp !== undefined && parts.stamp !== stampOf(position.lastSeen);
  if (parts === undefined || hasOtherTime) return { ...position, filterProgress: {} };
  const packed: PackedProgress = JSON.parse(parts.json);
  const isCurrent = packed[0] === position.offset && packed[1] === rangesChecksum(position);
  return { ...position, filterProgress: isCurrent ? unpack(packed) : {} };
}

export function isGarbledProgress(text: unknown): boolean {
  return text !== null && text !== EMPTY_PROGRESS && soundParts(text) === undefined;
}

function stampOf(time: bigint): string {
  return `${time}:${time % STAMP_MODULUS}`;
}

function checksumOf(json: string): string {
  return textChecksum(json).toString(36);
}

function rangesChecksum({ acknowledgedRanges }: Position): number {
  const text = rangesText(acknowledgedRanges);
  return text === null ? 0 : textChecksum(text);
}

function soundParts(text: unknown): { stamp: string | undefined; json: string } | undefined {
  const found = typeof text === "string" ? HEAD.exec(text) : null;
  if (found === null) return undefined;
  const [head, stamp, time, checksum] = found;
  const json = found.input.slice(head.length);
  const hasGarbledStamp = stamp !== undefined && stamp !== stampOf(BigInt(time));
  return checksum === checksumOf(json) && !hasGarbledStamp ? { stamp, json } : undefined;
}

function pack(position: Position, progress: FilterProgress): PackedProgress {
  const base = position.offset;
  const { beginnings, starts, passed, unacknowledged, acknowledged, reached } = progress;
  const differences = (offsets: readonly Offset[]) =>
    offsets.map((offset, i) => offset - (i === 0 ? base : offsets[i - 1]));
  return [
    base,
    rangesChecksum(position),
    beginnings?.map(({ offset, endsAt }) =>
      endsAt === undefined ? [offset - base] : [offset - base, endsAt]
    ),
    starts?.map(([filter, start]) => [filter, start - base]),
    passed?.map(({ filter, ranges, partitions }) => {
      const bounds = differences(ranges.flat());
      return partitions ? [filter, bounds, partitions.count, partitions.indices] : [filter, bounds];
    }),
    unacknowledged && differences(unacknowledged),
    acknowledged && differences(acknowledged),
    reached === undefined ? undefined : reached - base,
  ];
}

function unpack(packed: PackedProgress): FilterProgress {
  const [base, , beginnings, starts, passed, unacknowledged, acknowledged, reached] = packed;
  const offsets = (differences: readonly number[]) => {
    let offset = base;
    return differences.map((difference) => offset += difference);
  };
  return {
    ...beginnings && {
      beginnings: beginnings.map(([offset, endsAt]) => ({
        offset: base + offset,
        ...endsAt !== undefined && { endsAt },
      })),
    },
    ...starts && { starts: starts.map(([filter, start]) => [filter, base + start]) },
    ...passed && {
      passed: passed.map(([filter, bounds, count, indices]) => ({
        filter,
        ...indices && { partitions: { count: count!, indices } },
        ranges: pairsOf(offsets(bounds)),
      })),
    },
    ...unacknowledged && { unacknowledged: offsets(unacknowledged) },
    ...acknowledged && { acknowledged: offsets(acknowledged) },
    ...reached !== undefined && { reached: base + reached },
  };
}

function pairsOf(bounds: readonly Offset[]): [Offset, Offset][] {
  return Array.from({ length: bounds.length / 2 }, (_, i) => [bounds[2 * i], bounds[2 * i + 1]]);
}
