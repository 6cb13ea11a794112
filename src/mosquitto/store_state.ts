/**
 * Writes the retained messages and sessions of mosquitto.db into saguin's storage. Each message is
 * read from mosquitto.db just before it is written, so the messages are never all in memory.
 */
import type { Credentials } from "../auth/credentials.ts";
import { passwordMark } from "../auth/login.ts";
import { markOf } from "../auth/users/mark.ts";
import type { StoredUser } from "../auth/users/user.ts";
import { publishedHeaders } from "../broker/session/delivery.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Nanoseconds } from "../platform/time/clock.ts";
import {
  BROADCAST_LOG,
  type ChannelImage,
  type Hold,
  type Listed,
  type Login,
  RETAINED,
  type SessionImage,
  type StorageImport,
  type StoreKind,
} from "../storage/contract.ts";
import { FIRST_OFFSET, type Message, newMessage } from "../storage/record.ts";
import { type ImportedState, secondsOf } from "./carry_over.ts";
import { type MessageNumber, type OpenExchange, type SavedSession, unpack } from "./database.ts";
import { planQueues } from "./shared_queues.ts";

/** The sessions' private copies of queued messages are written first, and the shared ones last. */
export async function storeCarried(
  carried: ImportedState,
  target: StorageImport,
  configuration: Configuration,
  credentials: Credentials,
  users: ReadonlyMap<string, StoredUser>,
  now: Nanoseconds,
): Promise<void> {
  const { saved, sessions, retained } = carried;
  const read = (number: MessageNumber) => messageOf(carried, number, now);
  const { shared, copies } = planQueues(saved, sessions);
  const longest = configuration.limits.maxSessionExpiryMs / 1_000;
  const copyCount = (session: SavedSession) => outgoing(session).length + copies.get(session)!;
  const firstShared = sessions.reduce((sum, session) => sum + copyCount(session), FIRST_OFFSET);
  const sharedOffsets = new Float64Array(saved.messageCount);
  shared.forEach((number, i) => sharedOffsets[number] = firstShared + i);
  const end = firstShared + shared.length;

  let next = FIRST_OFFSET;
  const images = sessions.map((session): SessionImage => {
    const own = next;
    next += copyCount(session);
    const first = session.waiting.at(copies.get(session)!);
    const logOffset = first === undefined ? end : sharedOffsets[unpack(first).message];
    const left = session.expiresAt > 0 ? session.expiresAt - secondsOf(now) : session.expiry;
    const record = {
      clientId: session.clientId,
      login: loginOf(session, configuration, credentials, users),
      expiry: Math.min(left || longest, longest),
      awaySince: now,
      subscriptions: session.subscriptions.map((each) => ({ ...each, logOffset })),
      will: undefined,
      willDue: 0n,
      window: 65_535,
    };
    const inFlight = outgoing(session).map(({ packetId, stage }, i) => ({
      packetId,
      offset: own + i,
      qos: 2 as const,
      state: stage as "sent" | "received",
      group: "",
    }));
    return { record, cursor: next > own ? own : logOffset, inFlight };
  });

  function* logged(): Generator<Message> {
    for (const session of sessions) {
      const entries = outgoing(session).map(({ entry }) => entry)
        .concat(session.waiting.slice(0, copies.get(session)));
      for (const { message, qos, retain } of entries.values().map(unpack)) {
        yield { ...read(message), qos, retain, onlyFor: session.clientId };
      }
    }
    for (const number of shared) yield read(number);
  }
  const unreleased = sessions.flatMap(({ clientId, exchanges }) =>
    exchanges.filter(({ stage }) => stage === "unreleased").map((each) => ({ ...each, clientId }))
  );
  const holds = listed(
    unreleased.length,
    unreleased.values().map(({ clientId, packetId, entry }): Hold => (
      { clientId, packetId, heldAt: now, message: read(unpack(entry).message) }
    )),
  );
  const log = { ...channelOf(BROADCAST_LOG, "append", end - FIRST_OFFSET, logged()), holds };
  await target.write({ channels: [log], sessions: images, groups: [] });
  const values = retained.values().map((number) => ({ ...read(number), retain: true }));
  await target.write({
    channels: [channelOf(RETAINED, "latest", retained.length, values)],
    sessions: [],
    groups: [],
  });
}

/** Returns the open QoS 2 exchanges in which the session's client is the receiver. */
function outgoing({ exchanges }: SavedSession): OpenExchange[] {
  return exchanges.filter(({ stage }) => stage !== "unreleased");
}

function listed<T>(length: number, items: Iterator<T>): Listed<T> {
  return { length, [Symbol.iterator]: () => items };
}

function channelOf(
  name: string,
  kind: StoreKind,
  count: number,
  messages: IteratorObject<Message>,
): ChannelImage {
  return {
    name,
    kind,
    floor: FIRST_OFFSET,
    next: FIRST_OFFSET + count,
    records: listed(count, messages.map((message, i) => ({ offset: FIRST_OFFSET + i, message }))),
    jobs: [],
    positions: [],
    holds: [],
  };
}

/**
 * Returns the user who owns an imported session, or undefined if the name is not found. The session
 * then goes to the first client that connects with its client id.
 */
function loginOf(
  { user, port, clientId }: SavedSession,
  { mqtt }: Configuration,
  { listeners }: Credentials,
  users: ReadonlyMap<string, StoredUser>,
): Login | undefined {
  const listener = mqtt.listeners.find((listener) =>
    listener.kind !== "unix" && listener.address.port === port
  );
  if (listener === undefined) return undefined;
  const login = { user, listener: listener.name, keepAlive: 0 };
  const mark = passwordMark(listeners.get(listener.name)!, user);
  if (mark) return { ...login, passwordMark: mark };
  const stored = listener.loginSources?.includes("users") ? users.get(user) : undefined;
  return stored && { ...login, source: "users", passwordMark: markOf(stored, clientId) };
}

function messageOf({ saved }: ImportedState, number: MessageNumber, now: Nanoseconds): Message {
  const { topic, payload, qos, retain, publisher, expiresAt, properties, userProperties } = saved
    .message(number)!;
  const messageExpiry = expiresAt > 0
    ? Math.min(Math.max(expiresAt - secondsOf(now), 1), 0xffff_ffff)
    : undefined;
  return newMessage({
    topic,
    payload,
    qos,
    retain,
    properties: { ...properties, messageExpiry },
    headers: publishedHeaders(userProperties).headers,
    clientId: publisher,
    timestamp: now,
  });
}
