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
import { deflateRawSync, inflateRawSync } from "node:zlib";
import type { Headers, Message, PublishProperties, QoS } from "../../storage/record.ts";
import { crc32c } from "../../storage/snapshot/crc32c.ts";
import type { ValueKind } from "./values.ts";

export { COMPARISON_TOPIC } from "../routes.ts";
export const MOST_BUCKETS = 4_096;
/** The maximum number of topics in one query. */
export const MOST_QUERY_TOPICS = 256;

/** Selects the values that are compared. */
export interface ComparedSet {
  readonly filter: string;
  /** The template of an inbound rule. Topics are hashed under their names at the destination. */
  readonly template?: string;
  /** True to select only the values that the asking bridge has published. */
  readonly own: boolean;
  readonly buckets: number;
}

export type ComparisonQuery =
  /** Asks for the sum of each bucket. */
  | { readonly ask: "sums"; readonly set: ComparedSet }
  /** Asks for the versions of all values and deletions in some buckets. */
  | { readonly ask: "list"; readonly set: ComparedSet; readonly buckets: readonly number[] }
  /** Asks for the versions of some topics. */
  | { readonly ask: "look"; readonly topics: readonly string[] }
  /** Asks for the values of some topics. The answer may cover only the first topics. */
  | { readonly ask: "read"; readonly topics: readonly string[] };

/** Identifies one value of a topic. */
export interface ValueVersion {
  /** A hash of the payload. It is empty for a deletion. */
  readonly hash: string;
  /** The Unix time in ms at which the first broker received the value. */
  readonly ms: number;
  /** True if the value came over the bridge that compares. */
  readonly bridged: boolean;
  /** The size of the payload in bytes. Only the answering broker sets the size. */
  readonly bytes?: number;
}

export interface TopicVersion {
  readonly topic: string;
  /** It is `none` also for a value that the bridge may not read and has not published. */
  readonly kind: ValueKind;
  readonly version?: ValueVersion;
}

/** A value with its payload and Correlation Data in base64. */
export interface CopiedValue {
  readonly topic: string;
  readonly payload: string;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly properties: Omit<PublishProperties, "correlationData">;
  readonly correlationData?: string;
  readonly headers: Headers;
  readonly version: ValueVersion;
}

export interface ComparisonAnswer {
  /** The Unix time in ms at the answering broker when it wrote the answer. */
  readonly now: number;
  readonly error?: string;
  readonly sums?: readonly number[];
  /** The number of values in the sums. */
  readonly count?: number;
  /** It is absent from the answer to `list` if the buckets hold too many topics for one answer. */
  readonly versions?: readonly TopicVersion[];
  /** The entry is null for a topic without a readable value. */
  readonly values?: readonly (CopiedValue | null)[];
}

export function payloadHash(payload: Uint8Array): string {
  if (payload.length === 0) return "";
  return createHash("sha256").update(payload).digest("base64url").slice(0, 10);
}

export function bucketOf(topic: string, buckets: number): number {
  return (crc32c(new TextEncoder().encode(topic)) >>> 0) % buckets;
}

/** Adds a value to the sum of its bucket. `topic` is the value's topic at the destination. */
export function addToSums(sums: Uint32Array, topic: string, { payload }: Message): void {
  const hash = createHash("sha256").update(`${topic}\0`).update(payload).digest();
  sums[bucketOf(topic, sums.length)] += hash.readUInt32BE(0);
}

export function deflatedJson(value: unknown): Uint8Array {
  return deflateRawSync(JSON.stringify(value));
}

/**
 * Unpacks and parses deflated JSON.
 * @throws Error if the bytes are not deflated JSON of at most `mostBytes`
 */
export function inflatedJson(bytes: Uint8Array, mostBytes: number): unknown {
  return JSON.parse(inflateRawSync(bytes, { maxOutputLength: mostBytes }).toString());
}
