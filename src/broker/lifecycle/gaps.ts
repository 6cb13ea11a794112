/**
 * Finds and closes a session's gap in an `append` channel: the records that it was owed and can no
 * longer get, because retention has deleted them. A delivery that is still in memory is resent, so it
 * is no part of a gap.
 */
import { subtract } from "../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";
import type { AppendConsumer } from "../channels/append/consumer.ts";
import type { WindowEntry } from "../session/window.ts";

/**
 * The unacknowledged deliveries whose records a start did not find. They stay open until their client
 * returns, so that the stored position shows the gap after any number of restarts.
 */
export const deletedDeliveries = new WeakSet<WindowEntry>();

/** Returns the first offset of the gap, if there is one. */
export function gapStart(consumer: AppendConsumer): Offset | undefined {
  const floor = consumer.channel.store.floor();
  const { from, done = [] } = consumer.backlog;
  const unsent = from < floor ? subtract([[from, floor]], done) : [];
  return deletedOf(consumer).at(0)?.offset ?? unsent.at(0)?.[0];
}

/** Call it before the session's deliveries are resent. */
export function closeGap(consumer: AppendConsumer): void {
  for (const entry of deletedOf(consumer)) {
    deletedDeliveries.delete(entry);
    // At QoS 2, a PUBREL is still sent so that the client frees the packet identifier.
    if (entry.qos === 2) continue;
    consumer.session.outbox.window.remove(entry);
    consumer.acknowledged(entry);
  }
  consumer.stepToFloor();
}

/** A delivery that a seek has given up is not owed any more. */
function deletedOf(consumer: AppendConsumer): WindowEntry[] {
  const open = new Set(consumer.progress.inFlight);
  return [...consumer.session.outbox.window.entries()].filter((entry) =>
    entry.source === consumer && deletedDeliveries.has(entry) && open.has(entry.offset)
  );
}
