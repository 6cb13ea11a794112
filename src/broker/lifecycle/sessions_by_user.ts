import type { Session } from "../session/session.ts";

/** Finds the sessions of a user, so that a change of one user does not visit all sessions. */
export class SessionsByUser {
  readonly #sessions = new Map<string, Set<Session>>();
  /** The name under which each session is listed. A login can change a session's own user. */
  readonly #users = new Map<Session, string>();

  constructor(sessions: Iterable<Session>) {
    for (const session of sessions) this.add(session);
  }

  get(user: string): Iterable<Session> {
    return this.#sessions.get(user) ?? [];
  }

  /** Lists a session under its current user, and under no other. */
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
