/**
 * Reports the memory use of sessions, deliveries and publishes to the process-wide memory
 * accounting. Refuses MQTT requests when memory use is near its limit.
 */
import { rightsBytes } from "../auth/rights.ts";
import { memory, NO_MEMORY, type Reservation } from "../platform/memory/account.ts";
import type { ReportBytes } from "../platform/memory/holders.ts";
import { BROADCAST_LOG, RETAINED } from "../storage/contract.ts";
import type { Login, Provider, StoredWill } from "../storage/contract.ts";
import { Reason, type Refusal } from "./refusals/reason.ts";
import type { Route } from "./routes.ts";

/** This and the next constants are the names under which memory statistics count each use. */
const SESSIONS = "sessions";
const CONNECTIONS = "connections";
export const DELIVERIES = "deliveries";
export const UNFINISHED_PACKETS = "unfinished_packets";
export const MEMORY_STORAGE = "memory_storage";
const PUBLISHES = "publishes";

/** The estimated memory of one session, in bytes. The next constants are similar estimates. */
const SESSION_BYTES = 1_500;
const CONNECTION_BYTES = 8_000;
const FILTER_BYTES = 50;
const PUBLISH_BYTES = 256;

export const OUT_OF_MEMORY: Refusal = {
  code: Reason.QuotaExceeded,
  reason: NO_MEMORY,
  limit: "memory",
};

interface SessionOwner {
  readonly clientId: string;
  readonly user: string;
  readonly durable: boolean;
}

interface MeasuredSession extends SessionOwner {
  readonly subscriptions: { keys(): Iterable<string> };
  readonly will: { readonly armed: StoredWill | undefined };
  readonly lifetime?: { readonly login: Login | undefined };
  readonly link: { readonly buffered: number } | undefined;
}

/** `waitingBytes` returns the size of the messages that wait in memory for a session. */
export function countSessions<S extends MeasuredSession>(
  sessions: { values(): Iterable<S> },
  waitingBytes: (session: S) => number,
): void {
  memory.add({ name: SESSIONS, measure: (report) => measureSessions(sessions, true, report) });
  memory.add({ name: CONNECTIONS, measure: (report) => measureSessions(sessions, false, report) });
  memory.add({
    name: DELIVERIES,
    measure(report) {
      for (const session of sessions.values()) {
        const { link, clientId } = session;
        if (link === undefined) continue;
        // A closing connection reports Infinity, so that it gets no more deliveries.
        const unsent = link.buffered === Infinity ? 0 : link.buffered;
        report(unsent + waitingBytes(session), "client", clientId);
      }
    },
  });
}

/**
 * Persistent sessions are summed per user, so that a user who keeps creating new client ids shows
 * up as one large consumer of memory.
 */
function measureSessions(
  sessions: { values(): Iterable<MeasuredSession> },
  durable: boolean,
  report: ReportBytes,
): void {
  const users = new Map<string, number>();
  for (const session of sessions.values()) {
    if (session.durable !== durable) continue;
    const { user, clientId, link, will, subscriptions } = session;
    let bytes = (link === undefined ? SESSION_BYTES : CONNECTION_BYTES) +
      (will.armed?.payload.length ?? 0) + rightsBytes(session.lifetime?.login?.rights);
    for (const filter of subscriptions.keys()) bytes += filterBytes(filter);
    if (durable && user !== "") users.set(user, bytes + (users.get(user) ?? 0));
    else report(bytes, "client", clientId);
  }
  for (const [user, bytes] of users) report(bytes, "user", user);
}

/** The session and the subscription tree each hold its text. */
function filterBytes(filter: string): number {
  return FILTER_BYTES + 2 * filter.length;
}

function admitsFor({ clientId, user, durable }: SessionOwner, bytes: number): boolean {
  if (!durable) return memory.admitsReceiver(CONNECTIONS, bytes, "client", clientId);
  return user === ""
    ? memory.admits(SESSIONS, bytes, "client", clientId)
    : memory.admits(SESSIONS, bytes, "user", user);
}

export function sessionRefusal(owner: SessionOwner, level: 4 | 5): Refusal | undefined {
  if (admitsFor(owner, CONNECTION_BYTES)) return undefined;
  // MQTT 3.1.1 has no code for a quota. Its clients try again after "server unavailable".
  return level === 5 ? OUT_OF_MEMORY : { ...OUT_OF_MEMORY, code: Reason.ServerUnavailable };
}

export function admitsFilter(owner: SessionOwner, filter: string): boolean {
  return admitsFor(owner, filterBytes(filter));
}

/** Memory is reserved for a large message until it is stored. */
export const LARGE_MESSAGE_BYTES = 1024 * 1024;

/**
 * How much memory each storage type needs to write a message, as a multiple of the message's size.
 * `all` is the total, and `onHeap` is the part in the JavaScript heap. PostgreSQL needs the most,
 * because it gets the message as hexadecimal text.
 */
const WHILE_STORING = {
  memory: { all: 2, onHeap: 0 },
  sqlite: { all: 4, onHeap: 0 },
  postgresql: { all: 10, onHeap: 4 },
} as const;

/** Returns the memory that `provider` needs at most while it stores `bytes` of messages. */
export function memoryToStore(
  provider: Pick<Provider, "kind">,
  bytes: number,
): { readonly all: number; readonly onHeap: number } {
  const { all, onHeap } = WHILE_STORING[provider.kind];
  return { all: all * bytes, onHeap: onHeap * bytes };
}

/** Returns undefined if there is not enough memory. */
export function reserveForPublish(
  providers: Iterable<Pick<Provider, "kind">>,
  bytes: number,
  clientId: string,
): Reservation | undefined {
  const [more, onHeap] = neededForPublish(providers, bytes);
  return memory.reserve(PUBLISHES, more, "client", clientId, onHeap);
}

/** Returns the running cleanup if a large message finds no room, which that cleanup may make. */
export function cleanupBeforePublish(
  providers: Iterable<Pick<Provider, "kind">>,
  bytes: number,
): Promise<void> | undefined {
  return memory.cleanupFor(...neededForPublish(providers, bytes));
}

function neededForPublish(providers: Iterable<Pick<Provider, "kind">>, bytes: number) {
  const [{ all, onHeap }] = Array.from(providers, (provider) => memoryToStore(provider, bytes))
    .sort((a, b) => b.all - a.all);
  // The message itself has arrived, so its first copy is already part of the measured memory.
  return [all - bytes, onHeap] as const;
}

interface SizedPublish {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly retain: boolean;
  readonly qos: number;
}

/**
 * When memory is nearly full, two kinds of publish are refused:
 * - One that would add to a channel that already uses much memory.
 * - One whose subscribers all use much memory already.
 */
export function admitsPublish(
  { topic, payload, retain, qos }: SizedPublish,
  route: Route,
  broadcast: { subscribers(topic: string): readonly SessionOwner[] },
): boolean {
  const bytes = payload.length + PUBLISH_BYTES;
  if (!memory.short) {
    memory.grew(bytes);
    return true;
  }
  const channel = route.kind === "channel" ? route.channel : undefined;
  // An empty message deletes the stored value of its topic, which frees memory.
  if (payload.length === 0 && (channel ? channel.kind === "latest" : retain)) return true;
  if (channel !== undefined) return memory.admits(PUBLISHES, bytes, "channel", channel.name);
  if (retain && !memory.admits(PUBLISHES, 0, "channel", RETAINED)) return false;
  const subscribers = broadcast.subscribers(topic);
  const logged = qos > 0 && subscribers.some(({ durable }) => durable);
  if (logged && !memory.admits(PUBLISHES, 0, "channel", BROADCAST_LOG)) return false;
  const receiver = subscribers.find(({ clientId }) =>
    !memory.isLarge(PUBLISHES, "client", clientId)
  );
  return memory.admits(PUBLISHES, bytes, "client", (receiver ?? subscribers[0])?.clientId ?? "");
}
