/**
 * Decides which queued messages of mosquitto.db can be stored once for all their sessions.
 *
 * saguin does not store a list of messages for each session. A session receives its private copies
 * first. Then it receives every shared message that matches its subscriptions, from a certain
 * message on. So the end of a queue can be shared only if it is exactly what that rule gives. The
 * messages before that end become private copies.
 */
import type { QoS } from "../storage/record.ts";
import { SubscriptionTree } from "../topics/tree.ts";
import {
  type MessageNumber,
  queued,
  type SavedSession,
  type SavedState,
  unpack,
} from "./database.ts";
import type { SavedMessage } from "./saved_message.ts";

export interface QueuePlan {
  /** The messages that are stored once, in ascending order. */
  readonly shared: readonly MessageNumber[];
  /** For each session, how many messages at the start of its queue become private copies. */
  readonly copies: ReadonlyMap<SavedSession, number>;
}

type SavedSubscription = SavedSession["subscriptions"][number];

/** Finds the sessions whose subscriptions match a message. */
class SavedSubscribers {
  readonly #tree = new SubscriptionTree<[SavedSession, SavedSubscription]>();

  constructor(sessions: readonly SavedSession[]) {
    for (const session of sessions) {
      for (const each of session.subscriptions) {
        this.#tree.add(each.filter, session.clientId, [session, each]);
      }
    }
  }

  /** Returns the QoS and the RETAIN flag with which each matching session receives `message`. */
  of(message: SavedMessage): Map<SavedSession, { qos: QoS; retain: boolean }> {
    const found = new Map<SavedSession, { qos: QoS; retain: boolean }>();
    this.#tree.match(message.topic, ([session, { qos, noLocal, retainAsPublished }]) => {
      if (noLocal && message.publisher === session.clientId) return;
      const other = found.get(session);
      found.set(session, {
        qos: Math.max(other?.qos ?? 0, Math.min(qos, message.qos)) as QoS,
        retain: other?.retain || (retainAsPublished && message.retain),
      });
    });
    return found;
  }
}

/**
 * Plans the storage of all queues. Two plans are tried, and the smaller one is returned. The first
 * plan may share every message. The second plan does not share a message that most of its
 * subscribers lack, for example because their queues were full.
 */
export function planQueues(saved: SavedState, sessions: readonly SavedSession[]): QueuePlan {
  const waiters = new Uint32Array(saved.messageCount);
  for (const { waiting } of sessions) for (const entry of waiting) waiters[unpack(entry).message]++;
  const subscribers = new SavedSubscribers(sessions);
  const first = plan(saved, sessions, subscribers, waiters, () => true);
  if (first.copies.values().every((count) => count === 0)) return first;
  const second = plan(saved, sessions, subscribers, waiters, (have, lack) => have >= lack);
  return second.bytes < first.bytes ? second : first;
}

/**
 * Compares all queues with the messages, from the newest message backwards. A session stops sharing
 * at the first message that it would receive although it is not next in the session's queue.
 * @param waiters for each message, the number of queues that hold it
 * @param mayShare decides from the numbers of subscribers that have and that lack a message
 */
function plan(
  saved: SavedState,
  sessions: readonly SavedSession[],
  subscribers: SavedSubscribers,
  waiters: Uint32Array,
  mayShare: (have: number, lack: number) => boolean,
): QueuePlan & { readonly bytes: number } {
  const copies = new Map(sessions.map((session) => [session, session.waiting.length]));
  const stopped = new Set<SavedSession>();
  const shared: MessageNumber[] = [];
  let bytes = 0;
  for (let number = waiters.length - 1; number >= 0; number--) {
    if (waiters[number] === 0) continue;
    const message = saved.message(number)!;
    const takers: SavedSession[] = [];
    const others: SavedSession[] = [];
    for (const [session, { qos, retain }] of subscribers.of(message)) {
      const left = copies.get(session)!;
      if (qos === 0 || left === 0 || stopped.has(session)) continue;
      (session.waiting[left - 1] === queued(number, qos, retain) ? takers : others).push(session);
    }
    const sharing = takers.length > 0 && mayShare(takers.length, others.length);
    bytes += message.bytes * (waiters[number] - (sharing ? takers.length - 1 : 0));
    if (!sharing) continue;
    shared.push(number);
    for (const session of takers) copies.set(session, copies.get(session)! - 1);
    for (const session of others) stopped.add(session);
  }
  return { shared: shared.reverse(), copies, bytes };
}
