/**
 * The messages with which a bridge compares its values with those of another saguin broker.
 *
 * Both brokers spread the topics over a number of buckets, and add up a hash of each value in a
 * bucket. Only the topics of buckets with different sums are then listed. If nothing differs, the
 * comparison takes one small query and one small answer.
 *
 * A query is one QoS 0 publish on `COMPARISON_TOPIC`, with deflated JSON as its payload. The
 * answer is deflated JSON too, split over publishes on the same topic. The first byte of each part
 * is the query's id, and the second byte is 1 if another part follows.
 */
import { createHash } from "node:crypto";
import { zlib } from "../../platform/late_modules.ts";
import type { Headers, Message, PublishProperties, QoS } from "../../storage/record.ts";
import { crc32c } from "../../storage/hashes/crc32c.ts";
import type { ValueKind } from "./values.ts";
import type { Setback } from "./own_times.ts";
import type { StreamClaim, StreamVerdict } from "./progress_format.ts";

export { COMPARISON_TOPIC } from "../routes.ts";
export const MOST_BUCKETS = 4_096;
export const MOST_QUERY_TOPICS = 256;

export interface ComparedSet {
  readonly filter: string;
  /**
   * The template with which the bridge renames incoming topics. The template is applied before
   * hashing, so that both brokers hash the same names.
   */
  readonly template?: string;
  /** If true, the other broker includes only the values that it received from this bridge. */
  readonly own: boolean;
  readonly buckets: number;
}

export type ComparisonQuery =
  | { readonly ask: "progress"; readonly claims: readonly StreamClaim[] }
  | { readonly ask: "sums"; readonly set: ComparedSet }
  /** Asks for the hash and time of each stored value and recorded deletion in `buckets`. */
  | { readonly ask: "list"; readonly set: ComparedSet; readonly buckets: readonly number[] }
  | { readonly ask: "look"; readonly topics: readonly string[] }
  /** The answer may leave out topics at the end of the list. */
  | { readonly ask: "read"; readonly topics: readonly string[] };

/** The other broker needs these to avoid overwriting a newer value with an older one. */
export interface TwoWayTerms {
  /** The filters of the rules with `direction: both`. Only a connection's first query has them. */
  readonly both?: readonly string[];
  /**
   * How far the other broker's clock is ahead of the bridge's, in ms. It is sent only if it has
   * changed since the previous query.
   */
  readonly aheadMs?: number;
}

/** Identifies one publish that set or deleted a value, however often it has been copied since. */
export interface Report {
  /** A hash of the payload. It is empty for a deletion. */
  readonly hash: string;
  /** Unix time in ms at which the first broker received the value. */
  readonly ms: number;
  /** The part of the message id that a copy keeps. */
  readonly id?: string;
}

/** A report that a broker has had as the value of its topic. */
export interface PastReport extends Report {
  /** True if the broker at the other end of the bridge received it first. */
  readonly direct: boolean;
  /** True if no later value has replaced it: it has expired, or was lost or erased. */
  readonly gone?: boolean;
  /** True if an operator has deleted it. */
  readonly erased?: boolean;
}

export interface ValueVersion extends Report {
  /**
   * The value is newer than every report that its broker has stamped up to this time. It is given
   * only for a value that this broker received first.
   */
  readonly after?: number;
  /** True if this stored value arrived over the same bridge that is now querying it. */
  readonly bridged: boolean;
  /** The size of the payload. It is set only in a reply from the remote broker. */
  readonly bytes?: number;
}

export interface TopicVersion {
  readonly topic: string;
  /**
   * `none` is also used to hide a value from the requesting bridge, which sees only values that it
   * may read or that it published.
   */
  readonly kind: ValueKind;
  readonly version?: ValueVersion;
  /** Absent if the topic is hidden. */
  readonly past?: readonly PastReport[];
}

/** The payload and the Correlation Data are in base64. */
export interface CopiedValue {
  readonly topic: string;
  readonly payload: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties: Omit<PublishProperties, "correlationData">;
  readonly correlationData?: string;
  readonly headers: Headers;
  readonly version: ValueVersion;
  /** When the first broker received it, by the clock of the broker that answers. */
  readonly correctedMs?: number;
  readonly past?: readonly PastReport[];
}

export interface ComparisonAnswer {
  /** Unix time in ms on the broker that answers. */
  readonly now: number;
  /** The sum of the steps of its clock since its start, unless that is 0. */
  readonly steppedMs?: number;
  readonly error?: string;
  readonly verdicts?: readonly StreamVerdict[];
  /** When its clock went back. It answers a `look` without topics. */
  readonly setbacks?: readonly Setback[];
  readonly sums?: readonly number[];
  /** The number of values in `sums`. */
  readonly count?: number;
  /** Absent if the buckets of a `list` query have too many topics for one answer. */
  readonly versions?: readonly TopicVersion[];
  /** An entry is null if the topic has no value that can be read. */
  readonly values?: readonly (CopiedValue | null)[];
}

export function payloadHash(payload: Uint8Array): string {
  if (payload.length === 0) return "";
  return createHash("sha256").update(payload).digest("base64url").slice(0, 10);
}

/** A step of the clock changes a report's time, and another maker's broker may give it no id. */
export function isSameReport(a: Report, b: Report): boolean {
  return a.hash === b.hash && (a.ms === b.ms || (Boolean(a.id) && a.id === b.id));
}

export function bucketOf(topic: string, buckets: number): number {
  return (crc32c(new TextEncoder().encode(topic)) >>> 0) % buckets;
}

/** `topic` is the topic's name on the destination broker. */
export function addToSums(sums: Uint32Array, topic: string, { payload }: Message): void {
  const hash = createHash("sha256").update(`${topic}\0`).update(payload).digest();
  sums[bucketOf(topic, sums.length)] += hash.readUInt32BE(0);
}

export function deflatedJson(value: unknown): Uint8Array {
  return zlib().deflateRawSync(JSON.stringify(value));
}

/** @throws Error if the bytes are not deflated JSON of at most `mostBytes` */
export function inflatedJson(bytes: Uint8Array, mostBytes: number): unknown {
  return JSON.parse(zlib().inflateRawSync(bytes, { maxOutputLength: mostBytes }).toString());
}
