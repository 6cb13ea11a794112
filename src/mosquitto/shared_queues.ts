/**
 * Decides which queued messages of mosquitto.db can be stored once and shared by several sessions.
 *
 * In saguin, a session receives its private messages first. It then reads a shared log from a start
 * offset, and gets every message that matches its subscriptions.
 *
 * Each mosquitto queue is therefore split in two. The newer part goes into the shared log, but only
 * if reading the log gives exactly those messages. The older part becomes private copies.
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
   * For each session, how many of its oldest queued messages are imported as its own private
   * copies. The rest of its queue is stored once and shared with other sessions.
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
 * Decides which queued messages are stored once for all sessions, instead of being copied for each
 * session.
 *
 * Only the newest part of a queue can be shared. The search goes from the newest message to the
 * oldest. For each session, it stops at the first message that matches the session's subscriptions
 * but is not next in its queue.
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
