import type { Context } from "../context.ts";
import { liveQueues, openLiveQueue } from "../broadcast/live_queue.ts";
import { KeyedLocks } from "../../platform/async/keyed_locks.ts";
import { Session } from "../session/session.ts";

/**
 * Holds all sessions, connected or offline, by client id. A lock for each client id serializes the
 * changes to its session.
 */
export class SessionRegistry {
  readonly #held = new Map<string, Session>();
  readonly #locks = new KeyedLocks();
  /** It is built at its first use, so a broker whose users never change at run time has none. */
  #byUser: SessionsByUser | undefined;

  constructor(private readonly context: Context) {}

  get(clientId: string): Session | undefined {
    return this.#held.get(clientId);
  }

  values(): IterableIterator<Session> {
    return this.#held.values();
  }

  /** Returns all sessions if `user` is undefined. */
  ofUser(user: string | undefined): Iterable<Session> {
    if (user === undefined) return this.values();
    return (this.#byUser ??= new SessionsByUser(this.values())).get(user);
  }

  /** Notes that a client has logged in to a session, which may have given it another user. */
  loggedIn(session: Session): void {
    if (this.#byUser !== undefined && this.#held.get(session.clientId) === session) {
      this.#byUser.add(session);
    }
  }

  get size(): number {
    return this.#held.size;
  }

  /** Creates a session without adding it to the registry. */
  make(clientId: string, user: string): Session {
    const { room } = this.context.bursts;
    const session = new Session({
      clientId,
      user,
      queueBytes: this.context.limits.sessionQueueBytes,
      room: room.hasLargeQueues ? room : undefined,
    });
    openLiveQueue(session, this.context);
    return session;
  }

  add(session: Session): void {
    this.#held.set(session.clientId, session);
    this.#byUser?.add(session);
  }

  release(session: Session): void {
    session.outbox.window.leaveBudget();
    this.#byUser?.delete(session);
    if (this.#held.get(session.clientId) !== session) return;
    this.#held.delete(session.clientId);
    this.context.subscriberLosses.absenceEnded(session.clientId);
  }

  /** Acquires the lock of a client id, in the order of the calls. */
  acquire(clientId: string): Promise<() => void> {
    return this.#locks.acquire(clientId);
  }

  /** The client ids whose lock is held now, such as by a CONNECT that has no session yet. */
  locked(): string[] {
    return this.#locks.held();
  }

  async inTurn<T>(clientId: string, work: () => Promise<T>): Promise<T> {
    const release = await this.#locks.acquire(clientId);
    try {
      return await work();
    } finally {
      release();
    }
  }
}

/** Finds the sessions of a user, so that a change of one user does not visit all sessions. */
class SessionsByUser {
  readonly #sessions = new Map<string, Set<Session>>();
  /** The name under which each session is listed. A login can change a session's own user. */
  readonly #users = new Map<Session, string>();

  constructor(sessions: Iterable<Session>) {
    for (const session of sessions) this.add(session);
  }

  get(user: string): Iterable<Session> {
    return this.#sessions.get(user) ?? [];
  }

  add(session: Session): void {
    const { user } = session;
    if (this.#users.get(session) === user) return;
    this.delete(session);
    this.#users.set(session, user);
    this.#sessions.set(user, (this.#sessions.get(user) ?? new Set<Session>()).add(session));
  }

  delete(session: Session): void {
    const user = this.#users.get(session);
    if (user === undefined) return;
    this.#users.delete(session);
    const sessions = this.#sessions.get(user)!;
    sessions.delete(session);
    if (sessions.size === 0) this.#sessions.delete(user);
  }
}

/**
 * Frees the parts of an offline session that only a connection needs. A broker can have a hundred
 * thousand offline sessions. Each part is created again when it is needed.
 */
export function shrinkOffline(session: Session): void {
  if (session.link !== undefined) return;
  session.shrink();
  liveQueues.of(session)?.free();
}
