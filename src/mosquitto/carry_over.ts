/** Finds mosquitto.db, and imports its retained messages and sessions into a storage provider. */
import { existsSync } from "node:fs";
import { isAbsolute, join } from "node:path/posix";
import type { Credentials } from "../auth/credentials.ts";
import { passwordMark } from "../auth/login.ts";
import { publishedHeaders } from "../broker/session/delivery.ts";
import type { Configuration } from "../config/configuration.ts";
import { quoted } from "../config/finding.ts";
import { type Nanoseconds, toMilliseconds } from "../platform/clock.ts";
import {
  BROADCAST_LOG,
  type ChannelImage,
  type Login,
  RETAINED,
  type SessionImage,
  type StorageImport,
  type StoreKind,
} from "../storage/contract.ts";
import { FIRST_OFFSET, type Message } from "../storage/record.ts";
import { filterFault, isSystem, matches, topicFault } from "../topics/filter.ts";
import { isLocalId } from "./bridges.ts";
import { type SavedMessage, type SavedSession, SavedState } from "./database.ts";
import type { Installation } from "./installation.ts";
import type { MosquittoImport } from "./move.ts";

export interface ImportedState {
  readonly retained: readonly SavedMessage[];
  readonly sessions: readonly SavedSession[];
}

/**
 * Reads mosquitto.db and returns the unexpired retained messages and sessions that saguin can
 * import. Returns undefined if there is no readable mosquitto.db.
 */
export function readCarried(
  { broker, bridges }: Installation,
  move: MosquittoImport,
  now: Nanoseconds,
): ImportedState | undefined {
  if (!broker.flag("persistence")) {
    return broker.note(
      "persistence",
      "is always on in saguin.yaml; write a provider of type memory to keep nothing",
    );
  }
  const name = broker.get("persistence_file")?.value ?? "mosquitto.db";
  const value = isAbsolute(name)
    ? name
    : join(broker.get("persistence_location")?.value ?? "", name);
  const at = { ...broker.get("persistence")!, value };
  const lost = "no retained message and no session comes over";
  if (!existsSync(move.path(at))) {
    return move.note(
      at,
      `has no ${
        move.path(at)
      } that this account can see: ${lost}; stop mosquitto first, which writes it`,
    );
  }
  const saved = move.read(at, lost, (path) => new SavedState(path));
  if (saved === undefined) return undefined;
  const behind = (count: number, what: string, remedy: string) => {
    if (count > 0) move.note(at, `leaves behind ${what} (${count}); ${remedy}`);
  };
  const finish = "let mosquitto finish them, then run the command again";
  behind(saved.unreleased, "QoS 2 publishes that were not released", finish);
  const current = ({ expiresAt }: { expiresAt: number }) =>
    expiresAt <= 0 || expiresAt > secondsOf(now);
  const usable = (message: SavedMessage) =>
    current(message) && !isSystem(message.topic) && topicFault(message.topic) === undefined;
  const sessions = [...saved.sessions.values()].filter(current).flatMap((session) => {
    const id = quoted(session.clientId);
    if (bridges.some((bridge) => isLocalId(bridge, session.clientId))) {
      behind(session.waiting.length, `messages that wait for the bridge ${id}`, finish);
      return [];
    }
    const subscriptions = session.subscriptions.filter(({ filter }) =>
      filterFault(filter) === undefined && !/^\$(share|saguin)(\/|$)/.test(filter)
    );
    behind(
      session.subscriptions.length - subscriptions.length,
      `shared or reserved filters of ${id}`,
      "let it subscribe again",
    );
    const owed = session.waiting.filter(usable);
    const waiting = owed.filter(({ topic }) =>
      subscriptions.some(({ filter }) => matches(filter, topic))
    );
    behind(
      owed.length - waiting.length,
      `messages for ${id} that none of its own filters matches`,
      finish,
    );
    return { ...session, subscriptions, waiting };
  });
  return { retained: saved.retained.filter(usable), sessions };
}

/**
 * Writes the retained messages and sessions from mosquitto's database into saguin's storage, and
 * completes the import.
 */
export async function storeCarried(
  { retained, sessions }: ImportedState,
  target: StorageImport,
  configuration: Configuration,
  credentials: Credentials,
  now: Nanoseconds,
): Promise<void> {
  const longest = configuration.limits.maxSessionExpiryMs / 1_000;
  const images = sessions.map((session): SessionImage => {
    const left = session.expiresAt > 0 ? session.expiresAt - secondsOf(now) : session.expiry;
    const record = {
      clientId: session.clientId,
      login: loginOf(session, configuration, credentials),
      expiry: Math.min(left || longest, longest),
      awaySince: now,
      subscriptions: session.subscriptions.map((each) => ({ ...each, logOffset: FIRST_OFFSET })),
      will: undefined,
      willDue: 0n,
      window: 65_535,
    };
    return { record, cursor: FIRST_OFFSET, inFlight: [] };
  });
  const waiting = sessions.flatMap(({ clientId, waiting }) =>
    waiting.map((saved) => messageOf(saved, clientId, now))
  );
  // A topic has one retained message, and an empty payload means that it has none.
  const values = [...new Map(retained.map((saved) => [saved.topic, saved])).values()]
    .filter(({ payload }) => payload.byteLength > 0)
    .map((saved) => messageOf(saved, "", now));
  const log = channelOf(BROADCAST_LOG, "append", waiting);
  await target.write({ channels: [log], sessions: images, groups: [] });
  await target.write({
    channels: [channelOf(RETAINED, "latest", values)],
    sessions: [],
    groups: [],
  });
  await target.finish();
}

function channelOf(name: string, kind: StoreKind, messages: readonly Message[]): ChannelImage {
  return {
    name,
    kind,
    floor: FIRST_OFFSET,
    next: FIRST_OFFSET + messages.length,
    records: messages.map((message, i) => ({ offset: FIRST_OFFSET + i, message })),
    jobs: [],
    positions: [],
    holds: [],
  };
}

/**
 * Returns the user who owns a session imported from mosquitto. The session's user name is looked up
 * in the password file of the listener that the client last used. If the name is not found, returns
 * undefined, and the first client that connects with the session's client id gets the session.
 */
function loginOf(
  { user, port }: SavedSession,
  { mqtt }: Configuration,
  { listeners }: Credentials,
): Login | undefined {
  const listener = mqtt.listeners.find((listener) =>
    listener.kind !== "unix" && listener.address.port === port
  );
  const mark = listener && passwordMark(listeners.get(listener.name)!, user);
  return mark ? { user, listener: listener.name, keepAlive: 0, passwordMark: mark } : undefined;
}

function messageOf(saved: SavedMessage, onlyFor: string, now: Nanoseconds): Message {
  const { topic, payload, qos, retain, publisher, expiresAt } = saved;
  const { contentType, responseTopic, correlationData, payloadFormat, userProperties } =
    saved.properties;
  const messageExpiry = expiresAt > 0
    ? Math.min(expiresAt - secondsOf(now), 0xffff_ffff)
    : undefined;
  return {
    topic,
    payload,
    qos,
    retain,
    onlyFor,
    properties: { contentType, responseTopic, correlationData, payloadFormat, messageExpiry },
    headers: publishedHeaders(userProperties).headers,
    clientId: publisher,
    timestamp: now,
    messageId: "",
    bridge: "",
    groupCopy: false,
  };
}

function secondsOf(time: Nanoseconds): number {
  return Math.floor(toMilliseconds(time) / 1_000);
}
