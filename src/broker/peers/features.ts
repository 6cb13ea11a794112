/**
 * Negotiates the extensions that two saguin brokers use on a bridge connection. The bridge lists
 * its extensions in a User Property of CONNECT. The broker answers in CONNACK with the listed
 * extensions that it also knows. An older saguin ignores the property, so no extension is used.
 */
import type { Headers } from "../../storage/record.ts";

const FEATURES_HEADER = "bridge-features";

/**
 * The bridge protocol extensions that this broker supports.
 * - `batch`: messages are sent in compressed batches with compact properties.
 * - `chains`: messages that name a predecessor on another topic can share its commit.
 * - `health`: the bridge reports its version, its backlog and its broker's problems.
 * - `progress`: the receiver notes which records it has, so that the sender can find a loss.
 * - `received`: each message carries the time at which it first reached any broker.
 * - `values`: the two brokers can compare their stored topic values. Each message from a channel
 *   also carries its position in that channel.
 * - `wills`: a Will is labelled as one.
 */
const KNOWN_FEATURES = [
  "batch",
  "values",
  "received",
  "progress",
  "chains",
  "wills",
  "health",
] as const;

type BridgeFeature = (typeof KNOWN_FEATURES)[number];
export type BridgeFeatures = ReadonlySet<BridgeFeature>;

const NO_FEATURES: BridgeFeatures = new Set();

export function featuresHeader(
  features: Iterable<BridgeFeature> = KNOWN_FEATURES,
): Headers[number] {
  return [FEATURES_HEADER, [...features].join(",")];
}

export function featuresIn(userProperties: Headers = []): BridgeFeatures {
  const listed = userProperties.find(([name]) => name === FEATURES_HEADER)?.[1].split(",");
  if (listed === undefined) return NO_FEATURES;
  return new Set(KNOWN_FEATURES.filter((feature) => listed.includes(feature)));
}
