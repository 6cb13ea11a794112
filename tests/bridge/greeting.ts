/** Lets a test's client stand in for the bridge of a saguin. */
import { BRIDGE_GREETING, FEATURES_HEADER } from "../../src/broker/peers/features.ts";
import { BATCH_TOPIC } from "../../src/mqtt/peers/batch_format.ts";
import { BatchReader } from "../../src/mqtt/peers/batch_reader.ts";
import type { WireClient } from "../support/wire.ts";

export const GREETING = [[...BRIDGE_GREETING], [...FEATURES_HEADER]] as [string, string][];

const readers = new WeakMap<WireClient, BatchReader>();

/** Returns the next message for such a client, which may be a record of a batch. */
export async function nextRecord(client: WireClient) {
  const batches = readers.getOrInsertComputed(client, () => new BatchReader(true));
  if (!batches.pending) {
    const packet = await client.expect("publish");
    if (packet.topic !== BATCH_TOPIC) return packet;
    batches.open(packet.payload);
  }
  return batches.next();
}
