/**
 * Builds two lists for the web page: the MQTT sessions, and the readers of `append` channels
 * (stored message logs). Also detects slow clients.
 */
import type { Broker } from "../../broker/broker.ts";
import type { AppendChannel } from "../../broker/channels/append.ts";
import { adjustForClockStep, toMilliseconds } from "../../platform/clock.ts";
import { sessionReader } from "../../storage/contract.ts";
import { clientOfReader } from "../../storage/readers.ts";
import { queuedFor } from "../stats.ts";
import { visitAll } from "./listing.ts";
import type { Session } from "../../broker/session/session.ts";

/** A connected client counts as slow if more than this number of messages are pending for it. */
export const FAR_BEHIND = 1_000;

/**
 * Returns true if a connected client receives its messages too slowly. A client is too slow if it
 * has over 1,000 pending messages, or if its queue is over a quarter full.
 */
export function isClogged(session: Session, { context }: Broker): boolean {
  return session.link !== undefined &&
    (queuedFor(session) > FAR_BEHIND ||
      session.outbox.waitingBytes > context.limits.sessionQueueBytes / 4);
}

/**
 * Yields each reader of an `append` channel (a stored message log) with its read offset. An active
 * reader's offset comes from memory. The offsets of the other readers come from storage.
 */
function* positionsIn({ store, consumers }: AppendChannel, { sessions }: Broker) {
  for (const [session, { position, paused }] of consumers) {
    const connected = session.link !== undefined && !paused;
    yield { reader: sessionReader(session.clientId), position, session, connected };
  }
  for (const [reader, position] of store.readers()) {
    const clientId = clientOfReader(reader);
    const session = clientId === undefined ? undefined : sessions.get(clientId);
    if (session !== undefined && consumers.has(session)) continue;
    yield { reader, position, session, connected: clientId === undefined ? null : false };
  }
}

function* positions(broker: Broker) {
  for (const channel of broker.channels) {
    if (channel.kind !== "append") continue;
    for (const standing of positionsIn(channel, broker)) yield { channel, standing };
  }
}

export function readerRows(broker: Broker): Iterable<object> {
  return positions(broker).map((
    { channel: { name, store }, standing: { reader, position, connected } },
  ) => ({
    reader,
    channel: name,
    connected,
    position,
    behind: store.next() - position,
    missed: Math.max(0, store.floor() - position),
  }));
}

export async function sessionRows(broker: Broker): Promise<Iterable<object>> {
  const behindOf = new Map<unknown, number>();
  await visitAll(positions(broker), broker.context.clock, ({ channel, standing }) => {
    const { session, position, connected } = standing;
    if (session?.link !== undefined && !connected) return;
    behindOf.set(session, (behindOf.get(session) ?? 0) + channel.store.next() - position);
  });
  return [...broker.sessions.values()].values().map((session) => {
    const { clientId, user, link, subscriptions, outbox, lifetime } = session;
    const [waiting, behind] = [queuedFor(session), behindOf.get(session) ?? 0];
    const slow = behind > FAR_BEHIND || isClogged(session, broker);
    return {
      client_id: clientId,
      user,
      state: link === undefined ? "away" : slow ? "slow" : "connected",
      away_since_ms: toMilliseconds(adjustForClockStep(lifetime.awaySince)) || null,
      remote: lifetime.lastConnection.address,
      listener: lifetime.lastConnection.listener,
      protocol: link?.level ?? null,
      expires_after: lifetime.expiry,
      subscriptions: subscriptions.size,
      unacknowledged: outbox.window.size,
      waiting,
      behind,
    };
  });
}
