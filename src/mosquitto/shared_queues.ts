/**
 * Decides which queued messages of mosquitto.db can be stored once and shared by several sessions.
 *
 * saguin does not store a message list for each session. A session first receives the messages that
 * were copied for it alone. It then reads a shared log from a start offset, and receives every
 * message that matches its subscriptions. So the last part of a mosquitto queue can be shared only
 * if reading the log gives exactly those messages. The earlier part of the queue is copied.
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
  /**
   * The numbers of the messages that are stored once and shared by all their sessions, in ascending
   * order.
   */
  readonly shared: readonly MessageNumber[];
  /**
   * For each session, the number of messages at the start of its queue that cannot be shared. They
   * are stored as copies for that session alone.
   */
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
 * Decides which queued messages from mosquitto are stored once for all sessions, and which are
 * copied for each session. It tries two plans, and returns the one that needs less storage:
 * 1. Share as many messages as possible.
 * 2. Share a message only if at least half of its subscribers have it in their queues. The others
 * may lack it because their queues were full, for example.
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
 * Finds the last part of each session's queue that can be stored as shared messages. The search
 * goes from the newest message to the oldest. It ends for a session at the first message that
 * matches its subscriptions but is not the next one in its queue.
 * @param waiters for each message, the number of queues that hold it
 * @param mayShare decides whether to share a message, given how many subscribers have it queued and
 *   how many do not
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
    const receivers: SavedSession[] = [];
    const others: SavedSession[] = [];
    for (const [session, { qos, retain }] of subscribers.of(message)) {
      const left = copies.get(session)!;
      if (qos === 0 || left === 0 || stopped.has(session)) continue;
      (session.waiting[left - 1] === queued(number, qos, retain) ? receivers : others).push(
        session,
      );
    }
    const sharing = receivers.length > 0 && mayShare(receivers.length, others.length);
    bytes += message.bytes * (waiters[number] - (sharing ? receivers.length - 1 : 0));
    if (!sharing) continue;
    shared.push(number);
    for (const session of receivers) copies.set(session, copies.get(session)! - 1);
    for (const session of others) stopped.add(session);
  }
  return { shared: shared.reverse(), copies, bytes };
}
