/** Builds the page's lists of sessions and of readers, and detects slow clients. */
import type { AppendChannel } from "../../../broker/channels/append/channel.ts";
import { adjustForClockStep, toMilliseconds } from "../../../platform/time/clock.ts";
import { sessionReader } from "../../../storage/contract.ts";
import { clientOfReader, groupReader } from "../../../storage/sessions/readers.ts";
import { queuedFor } from "../../stats.ts";
import { HttpError } from "../../../listeners/http/message.ts";
import type { BridgeRow } from "../../views.ts";
import { visitAll } from "../listing.ts";
import type { ConnectionFields, DisconnectFields } from "../../../broker/presence/reports.ts";
import type { Session } from "../../../broker/session/session.ts";
import type { OperationsCore } from "../../core.ts";
import { type Behind, FAR_BEHIND, type RecordsBehind } from "../../records/behind.ts";

export function isClogged(session: Session, { context }: OperationsCore): boolean {
  return session.link !== undefined &&
    (queuedFor(session) > FAR_BEHIND ||
      session.outbox.waitingBytes > context.limits.sessionQueueBytes / 4);
}

/**
 * An active reader's offset comes from memory. The offsets of the other readers come from storage.
 */
function* positionsIn({ store, consumers }: AppendChannel, { sessions }: OperationsCore) {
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

function* positions(broker: OperationsCore) {
  for (const channel of broker.channels) {
    if (channel.kind !== "append") continue;
    for (const entry of positionsIn(channel, broker)) yield { channel, entry };
  }
}

/**
 * A row is `forgettable` if an operator may delete that position with the action `forget-reader`.
 */
export async function readerRows(
  broker: OperationsCore,
  counts: RecordsBehind,
  bridges: readonly BridgeRow[],
): Promise<Iterable<object>> {
  const fixed = new Set(bridges.flatMap(({ rules }) => rules.map(({ reader }) => reader)));
  const groups = new Map(
    Iterator.from(broker.groups.readers())
      .map((each) => [`${each.channel.name} ${groupReader(each.group.name)}`, each]),
  );
  const rows = new Map<Behind, object>();
  await visitAll(positions(broker), broker.context.clock, ({ channel, entry }) => {
    const { reader, connected, session } = entry;
    const { name, store } = channel;
    const ofGroup = groups.get(`${name} ${reader}`);
    const position = ofGroup?.lag.position ?? entry.position;
    const behind = ofGroup
      ? counts.ofGroup(ofGroup)
      : session
      ? counts.ofSession(channel, session, position)
      : counts.ofOther(channel, reader, position);
    rows.set(behind, {
      reader,
      channel: name,
      connected,
      forgettable: session?.link === undefined && !fixed.has(reader) && !ofGroup?.group.size,
      movable: ofGroup !== undefined || session !== undefined,
      waits_for_right_at: (ofGroup ?? (session && channel.consumer(session)))?.waitsForRightAt ??
        null,
      position,
      missed: Math.max(0, store.floor() - position),
    });
  });
  await counts.count(rows.keys());
  return rows.entries().map(([{ records, atMost }, row]) => ({
    ...row,
    behind: records,
    at_most: atMost || undefined,
  }));
}

const MOST_FILTERS_SHOWN = 200;

/**
 * Returns the details that the list of sessions leaves out.
 * @param withFilters true if the operator may see topics
 */
export function sessionDetails(
  { sessions, context }: OperationsCore,
  id: string,
  withFilters: boolean,
) {
  const session = sessions.get(id);
  if (session === undefined) throw new HttpError(404, "there is no such session");
  const traffic = session.link?.traffic?.();
  const now = toMilliseconds(context.clock.wall());
  return {
    connection: traffic
      ? {
        since: new Date(now - 1_000 * traffic.seconds),
        keep_alive: session.lifetime.lastConnection.keepAlive,
        publishes: traffic.publishes,
        bytes_received: traffic.bytesReceived,
        bytes_sent: traffic.bytesSent,
      }
      : null,
    subscriptions: session.subscriptions.size,
    filters: withFilters
      ? Iterator.from(session.subscriptions.values()).take(MOST_FILTERS_SHOWN)
        .map(({ filter, qos }) => ({ filter, qos })).toArray()
      : null,
  };
}

/** Returns the report of each MQTT client that presence knows to be offline, by client id. */
function offlineClients({ presence }: OperationsCore, reads: (topic: string) => boolean) {
  const offline = new Map<string, { connection: ConnectionFields; change: DisconnectFields }>();
  for (
    const { newest, topic } of presence?.writer.showing ? presence.writer.records.values() : []
  ) {
    if (newest === undefined || newest.singleUse || !reads(topic)) continue;
    const { connection, change } = newest;
    if (connection.protocol !== "mqtt" || !("reason" in change)) continue;
    offline.set(connection.clientid, { connection, change });
  }
  return offline;
}

/**
 * @param withOffline true to add the clients that only presence remembers. Every client without a
 *   connection then has the state `offline` in place of `away`.
 * @param reads tells which topics of presence the caller may see
 */
export async function sessionRows(
  broker: OperationsCore,
  counts: RecordsBehind,
  withOffline: boolean,
  reads: (topic: string) => boolean,
): Promise<Iterable<{ readonly online: boolean }>> {
  const absent = withOffline ? "offline" : "away";
  const offline = withOffline ? offlineClients(broker, reads) : undefined;
  const behindOf = new Map<Session, Behind[]>();
  await visitAll(positions(broker), broker.context.clock, ({ channel, entry }) => {
    const { session, position, connected } = entry;
    if (session === undefined || session.link !== undefined && !connected) return;
    behindOf.getOrInsert(session, []).push(counts.ofSession(channel, session, position));
  });
  await counts.count(behindOf.values().flatMap((each) => each));
  const sessions = [...broker.sessions.values()].values().map((session) => {
    const { clientId, user, link, subscriptions, outbox, lifetime } = session;
    const waiting = queuedFor(session);
    const backlogs = behindOf.get(session) ?? [];
    const behind = backlogs.reduce((sum, { records }) => sum + records, 0);
    const slow = behind > FAR_BEHIND || isClogged(session, broker);
    return {
      client_id: clientId,
      user,
      state: link === undefined ? absent : slow ? "slow" : "connected",
      online: link !== undefined,
      has_session: true,
      away_since_ms: toMilliseconds(adjustForClockStep(lifetime.awaySince)) || null,
      remote: lifetime.lastConnection.address,
      listener: lifetime.lastConnection.listener,
      protocol: link?.level ?? null,
      expires_after: lifetime.expiry,
      subscriptions: subscriptions.size,
      unacknowledged: outbox.window.size,
      waiting,
      behind,
      at_most: backlogs.some(({ atMost }) => atMost) || undefined,
      disconnect_reason: offline?.get(clientId)?.change.reason,
    };
  });
  const others = [...offline ?? []].filter(([id]) => broker.sessions.get(id) === undefined)
    .map(([id, { connection, change }]) => ({
      client_id: id,
      user: connection.username === "undefined" ? "" : connection.username,
      state: absent,
      online: false,
      has_session: false,
      away_since_ms: change.disconnected_at,
      remote: connection.ipaddress,
      listener: "",
      disconnect_reason: change.reason,
    }));
  return [sessions, others].values().flatMap<{ online: boolean }>((rows) => rows);
}
