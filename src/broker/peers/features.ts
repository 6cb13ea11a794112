/**
 * Negotiates the extensions that two saguin brokers use on a bridge connection. The bridge lists
 * its extensions in a User Property of CONNECT. The broker answers in CONNACK with the listed
 * extensions that it also knows. A peer that lacks one of those below is treated as another maker's
 * broker, and a listed extension that this broker does not know is ignored.
 */
import type { Headers } from "../../storage/record.ts";

export const BRIDGE_GREETING = ["bridge", "saguin"] as const;

const FEATURES_NAME = "bridge-features";

/**
 * The extensions that a peer needs in order to count as a saguin.
 * - `batch`: messages are sent in compressed batches with compact properties.
 * - `chains`: messages that name a predecessor on another topic can share its commit.
 * - `health`: the bridge reports its version, its backlog and its broker's problems.
 * - `progress`: the receiver notes which records it has, so that the sender can find a loss.
 * - `received`: each message carries the time at which it first reached any broker.
 * - `values`: the two brokers can compare their stored topic values. Each message from a channel
 *   also carries its position in that channel.
 * - `wills`: a Will is labelled as one.
 */
const FEATURES = ["batch", "values", "received", "progress", "chains", "wills", "health"];

export const FEATURES_HEADER = [FEATURES_NAME, FEATURES.join(",")] as const;

/** Returns true if the peer calls itself a saguin, whatever extensions it has. */
export function greets(userProperties: Headers = []): boolean {
  const [name, value] = BRIDGE_GREETING;
  return userProperties.some((each) => each[0] === name && each[1] === value);
}

export function isSaguin(userProperties: Headers = []): boolean {
  if (!greets(userProperties)) return false;
  const listed = userProperties.find(([name]) => name === FEATURES_NAME)?.[1].split(",") ?? [];
  return FEATURES.every((feature) => listed.includes(feature));
}
