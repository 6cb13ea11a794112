/** Lets subscribers divide topics into partitions by hash. */

import type { FilterFault } from "./filter.ts";

/** Topics are divided into `count` partitions. The selected `indices` are sorted and distinct. */
export interface Partitions {
  readonly count: number;
  readonly indices: readonly number[];
}

export const MAX_PARTITIONS = 2147483647;

// The topic that was hashed last. Its 64-bit hash is cached, because a publish needs the hash once
// for each subscription.
//
// The hash is kept as two 32-bit words, because BigInt would allocate for each byte of the topic.
// The words are in a typed array, because V8 allocates for numbers above 2^30 in module variables.
let hashed: string | undefined;
const words = new Int32Array(2);
const HIGH = 0;
const LOW = 1;

const FNV_OFFSET_HIGH = 0xcbf29ce4 | 0;
const FNV_OFFSET_LOW = 0x84222325 | 0;
/** The low 32 bits of the prime of the 64-bit FNV hash, which is 2^40 + 435. */
const FNV_PRIME_LOW = 435;

/** Adds one byte to the 64-bit FNV-1a hash, as `h = (h xor byte) * prime`. */
function step(byte: number): void {
  const word = words[LOW] ^ byte;
  const first = (word & 0xffff) * FNV_PRIME_LOW;
  const second = (word >>> 16) * FNV_PRIME_LOW + (first >>> 16);
  words[HIGH] = Math.imul(words[HIGH], FNV_PRIME_LOW) + (word << 8) + (second >>> 16);
  words[LOW] = (second << 16) | (first & 0xffff);
}

/** Computes `h ^= h >> shift` on the 64-bit hash. `shift` must be below 32. */
function fold(shift: number): void {
  words[LOW] ^= (words[LOW] >>> shift) | (words[HIGH] << (32 - shift));
  words[HIGH] ^= words[HIGH] >>> shift;
}

/** Multiplies the 64-bit hash in `words` by a 64-bit factor, in place and modulo 2^64. */
function multiply(factorHigh: number, factorLow: number): void {
  const low = words[LOW];
  const low0 = low & 0xffff;
  const low1 = low >>> 16;
  const factor0 = factorLow & 0xffff;
  const factor1 = factorLow >>> 16;
  const p01 = low0 * factor1;
  // Each term is below 2^32, so the sums are exact.
  const middle = low1 * factor0 + ((low0 * factor0) >>> 16) + (p01 & 0xffff);
  const carry = low1 * factor1 + Math.floor(middle / 0x10000) + (p01 >>> 16);
  // The typed array drops the bits above 32 when it stores the sum.
  words[HIGH] = Math.imul(words[HIGH], factorLow) + Math.imul(low, factorHigh) + carry;
  words[LOW] = Math.imul(low, factorLow);
}

function hash(topic: string): void {
  if (topic === hashed) return;
  words[HIGH] = FNV_OFFSET_HIGH;
  words[LOW] = FNV_OFFSET_LOW;
  for (let i = 0; i < topic.length; i++) {
    let c = topic.charCodeAt(i);
    if (c < 0x80) {
      step(c);
      continue;
    }
    if (c < 0x800) {
      step(0xc0 | (c >>> 6));
    } else {
      if (c >= 0xd800 && c < 0xdc00) {
        // Topics are decoded from UTF-8, so a high surrogate is always followed by a low one.
        c = topic.codePointAt(i++)!;
        step(0xf0 | (c >>> 18));
        step(0x80 | ((c >>> 12) & 0x3f));
      } else {
        step(0xe0 | (c >>> 12));
      }
      step(0x80 | ((c >>> 6) & 0x3f));
    }
    step(0x80 | (c & 0x3f));
  }
  fold(30);
  multiply(0xbf58476d, 0x1ce4e5b9);
  fold(27);
  multiply(0x94d049bb, 0x133111eb);
  fold(31);
  hashed = topic;
}

/** This allocates a BigInt, so it is meant for display and tests. */
export function topicHash(topic: string): bigint {
  hash(topic);
  return (BigInt(words[HIGH] >>> 0) << 32n) | BigInt(words[LOW] >>> 0);
}

/** Returns the index of a topic's partition. */
export function slice(topic: string, count: number): number {
  hash(topic);
  // Processing 16 bits at a time keeps every product below 2^53.
  let rest = (words[HIGH] >>> 0) % count;
  rest = (rest * 0x10000 + (words[LOW] >>> 16)) % count;
  return (rest * 0x10000 + (words[LOW] & 0xffff)) % count;
}

/** Undefined `partitions` select every topic. */
export function inPartitions(partitions: Partitions | undefined, topic: string): boolean {
  if (partitions === undefined) return true;
  const wanted = slice(topic, partitions.count);
  const indices = partitions.indices;
  let from = 0;
  let to = indices.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (indices[middle] < wanted) from = middle + 1;
    else to = middle;
  }
  return indices[from] === wanted;
}

const FORM = "saguin-filter takes topic_hash(<partitions>, <index>)";
const FUNCTION = "topic_hash";

const Refused = {
  empty: `${FORM}: the value is empty`,
  notACall: `${FORM}: the value is not one call of it`,
  unknown: `${FORM}: there is no other function`,
  arguments: `${FORM}: it has exactly two arguments`,
  notANumber: `${FORM}: an argument is not a number written in decimal digits`,
  tooLarge: `${FORM}: an argument is larger than ${MAX_PARTITIONS}`,
  noPartitions: `${FORM}: there is at least one partition`,
  indexTooLarge: `${FORM}: the index is below the number of partitions`,
  differing: `${FORM}: every declaration of one SUBSCRIBE names the same number of partitions`,
} as const;

/**
 * Parses the `saguin-filter` User Properties of one SUBSCRIBE. Returns undefined if there are none.
 * On an error, the SUBACK refuses every filter with 0x83.
 */
export function parseDeclaration(values: readonly string[]): Partitions | FilterFault | undefined {
  if (values.length === 0) return undefined;
  const indices = new Set<number>();
  let count = 0;
  for (const value of values) {
    const call = parseCall(value);
    if ("fault" in call) return call;
    if (count !== 0 && call.count !== count) return { fault: Refused.differing };
    count = call.count;
    indices.add(call.index);
  }
  return { count, indices: [...indices].sort((a, b) => a - b) };
}

/** Parses one `topic_hash(<partitions>, <index>)` expression in linear time. */
function parseCall(value: string): { count: number; index: number } | FilterFault {
  const call = trim(value);
  if (call === "") return { fault: Refused.empty };
  const open = call.indexOf("(");
  if (open < 0 || !call.endsWith(")")) return { fault: Refused.notACall };
  const name = trim(call.slice(0, open));
  const inside = call.slice(open + 1, -1);
  if (inside.includes("(") || inside.includes(")") || !/^\w+$/.test(name)) {
    return { fault: Refused.notACall };
  }
  if (name !== FUNCTION) return { fault: Refused.unknown };
  const comma = inside.indexOf(",");
  if (comma < 0 || inside.includes(",", comma + 1)) return { fault: Refused.arguments };
  const count = parseNumber(trim(inside.slice(0, comma)));
  const index = parseNumber(trim(inside.slice(comma + 1)));
  if (Number.isNaN(count) || Number.isNaN(index)) return { fault: Refused.notANumber };
  if (count > MAX_PARTITIONS || index > MAX_PARTITIONS) return { fault: Refused.tooLarge };
  if (count === 0) return { fault: Refused.noPartitions };
  if (index >= count) return { fault: Refused.indexTooLarge };
  return { count, index };
}

/** Strips space, tab, line feed and carriage return, and nothing else, from both ends. */
function trim(text: string): string {
  let from = 0;
  let to = text.length;
  while (from < to && isSpace(text.charCodeAt(from))) from++;
  while (to > from && isSpace(text.charCodeAt(to - 1))) to--;
  return text.slice(from, to);
}

function isSpace(c: number): boolean {
  return c === 0x20 || c === 0x09 || c === 0x0d || c === 0x0a;
}

function parseNumber(text: string): number {
  return /^[0-9]+$/.test(text) ? Number(text) : NaN;
}
