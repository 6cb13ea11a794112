import type { Priority, SessionStore } from "../../storage/contract.ts";
import { type Offset, recordSize } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";
import type { AssigningGroup, GroupAssignment } from "../session/log_rows.ts";
import { NO_SESSION } from "../session/session_record.ts";

/**
 * A shared-subscription message that was still in flight when the subscriber's session ended. If it
 * is requeued for other subscribers, that happens in the same storage write that deletes the
 * session.
 */
export interface Returning {
  readonly group: AssigningGroup;
  readonly offset: Offset;
  readonly bytes: number;
}

export interface UnfinishedDeliveries {
  /**
   * The deliveries to requeue: unacknowledged QoS 1 messages, and messages that were not sent yet.
   */
  readonly returning: readonly Returning[];
  /**
   * The QoS 2 deliveries to drop: they were sent, but no PUBREC arrived. MQTT forbids sending them
   * to another member of the shared subscription (MQTT-4.8.2-5).
   */
  readonly dropped: readonly Returning[];
  /** The QoS 2 deliveries for which the client has sent PUBREC. */
  readonly delivered: readonly Returning[];
  /** The groups that have yet to store an acknowledgement of the session. */
  readonly awaited: readonly AssigningGroup[];
}

export function unfinishedDeliveries(session: Session): UnfinishedDeliveries {
  const returning: Returning[] = [];
  const dropped: Returning[] = [];
  const delivered: Returning[] = [];
  for (const { entry, group } of session.rows?.log.ofGroups() ?? []) {
    const { state, qos, offset } = entry;
    const delivery = { group, offset, bytes: recordSize(entry.delivery.message) };
    if (state === "storing" || (state === "sent" && qos === 1)) returning.push(delivery);
    else if (state === "sent") dropped.push(delivery);
    else delivered.push(delivery);
  }
  return { returning, dropped, delivered, awaited: session.rows?.log.awaitedGroups ?? [] };
}

/** Lists messages in storage as requeued, while their member still has them in flight. */
export async function listAsRequeued(
  messages: readonly GroupAssignment[],
  store: SessionStore,
  priority: Priority,
): Promise<void> {
  for (const { group, offset } of messages) group.position.listing(offset);
  const returned = messages.map(({ group, offset }) => ({ group: group.name, offset }));
  await store.end(NO_SESSION, priority, { end: [], returned });
  for (const { group, offset } of messages) group.position.listingStored(offset);
}

/**
 * Call it before the session is deleted from storage. Until their groups have stored this, only the
 * session's rows keep a start from queueing its acknowledged and its QoS 2 messages again.
 * @param ending the groups that are deleted with the session
 */
export async function storeGroupPositions(
  { dropped, delivered, awaited }: UnfinishedDeliveries,
  ending: readonly string[],
  priority: Priority,
): Promise<void> {
  const sent = Map.groupBy([...dropped, ...delivered], ({ group }) => group);
  const groups = [...new Set([...awaited, ...sent.keys()])]
    .filter(({ kept, name }) => kept && !ending.includes(name));
  await Promise.all(
    groups.map((group) =>
      group.position.storeBeforeEnd(sent.get(group)?.map(({ offset }) => offset) ?? [], priority)
    ),
  );
}
