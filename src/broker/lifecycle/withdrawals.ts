import { ExpiryWatch } from "../../auth/expiry.ts";
import { errorText } from "../../platform/log/log.ts";
import { inSlices, type Steps } from "../../platform/async/steps.ts";
import type { StoredWill } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import { Reason } from "../refusals/reason.ts";
import { SessionAccess } from "../session/access.ts";
import type { ClientLink } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import { type Sessions, sharedFilters } from "./sessions.ts";
import { isOfRemovedUser, sessionLapse } from "./claim.ts";

class WithdrawalCounts {
  readonly counts = { connections: 0, sessions: 0, shared_subscriptions: 0, wills: 0 };
  readonly writes: Promise<unknown>[] = [];
}

/**
 * Ends the connections, sessions, shared subscriptions and Wills that are no longer allowed after
 * the users or the ACL have changed. Permissions to read and write topics need no such step,
 * because every delivery and publish checks them.
 */
export class Withdrawals {
  readonly #expiring: ExpiryWatch<Session>;
  /** The withdrawn Wills of bridges that are still connected. */
  readonly #statusWills = new WeakMap<ClientLink, StoredWill>();

  constructor(
    private readonly context: Context,
    private readonly sessions: Sessions,
    private readonly deps: LifecycleDependencies,
  ) {
    this.#expiring = new ExpiryWatch(
      context,
      (session) => session.link && session.lifetime.login?.expiresAt,
      (expired) => void this.#review(expired),
    );
  }

  /**
   * Checks the sessions of `user`, or all sessions. Resolves when the resulting storage writes have
   * finished.
   */
  review(user?: string): Promise<void> {
    this.deps.wills.retries.checkLogins();
    return this.#review([...this.sessions.registry.ofUser(user)], user !== undefined);
  }

  /**
   * @param endsRemoved true to end the sessions of a removed run-time user. A start does not, because
   *   a wrong `broker.auth.users.storage` makes every user look removed.
   */
  async #review(sessions: readonly Session[], endsRemoved = false): Promise<void> {
    const ended = new WithdrawalCounts();
    await inSlices(this.#checkAll(sessions, ended, endsRemoved));
    await this.#finish(ended);
  }

  /** Puts a session that nothing limited under the first ACL file, which a reload has brought. */
  limit(session: Session): void {
    const { access, routes } = this.deps;
    const { login } = session.lifetime;
    // As at a start, a stored session that names no listener waits for its next CONNECT.
    if (session.access !== undefined || !login?.listener || !access.limits(login)) return;
    const { user, clientId } = session;
    session.identify(user, new SessionAccess(access, routes, user, clientId, login));
  }

  /** The ACL file may have been reloaded since the session was last checked. */
  connected(session: Session): void {
    this.limit(session);
    this.sessions.registry.loggedIn(session);
    const ended = new WithdrawalCounts();
    this.#check(session, ended);
    this.#expiring.add(session);
    void this.#finish(ended);
  }

  *#checkAll(
    sessions: readonly Session[],
    ended: WithdrawalCounts,
    endsRemoved: boolean,
  ): Steps<void> {
    for (const session of sessions) yield this.#check(session, ended, endsRemoved);
  }

  #check(session: Session, ended: WithdrawalCounts, endsRemoved = false): void {
    if (session.ended) return;
    const { counts, writes } = ended;
    const { sessions, deps: { access, subscriptions } } = this;
    const rules = session.access?.rules;
    const inTurn = (work: () => Promise<unknown>) =>
      writes.push(sessions.inTurn(session.clientId, async () => session.ended || await work()));
    const lapse = sessionLapse(session, access);
    // Discard the Will first, or closing the connection would publish it.
    this.#checkWill(session, lapse !== undefined && !lapse.keepsWill, ended);
    const mayNotBeDurable = session.durable && rules?.denies("persistent");
    if (session.link !== undefined && (lapse !== undefined || mayNotBeDurable)) {
      const reason = lapse?.why ?? "the roles of this client deny sessions that are kept";
      session.outbox.hangUp({ code: Reason.NotAuthorized, reason });
      counts.connections++;
    }
    const hasLostUser = lapse?.userRemains === false && session.durable &&
      (holdsUpGroup(session) || endsRemoved && isOfRemovedUser(session, access));
    if (mayNotBeDurable || hasLostUser) {
      counts.sessions++;
      inTurn(async () => session.link ?? await sessions.teardown.end(session));
    } else if (rules?.denies("share")) {
      const shared = sharedFilters(session);
      counts.shared_subscriptions += shared.length;
      if (shared.length > 0) inTurn(() => subscriptions.unsubscribe(session, shared));
    }
  }

  #checkWill(session: Session, hasLostLogin: boolean, { counts, writes }: WithdrawalCounts): void {
    const { link, will: { armed } } = session;
    const will = armed ?? (link && this.#statusWills.get(link));
    if (will === undefined) return;
    const { wills } = this.deps;
    const rules = session.access?.rules;
    const isForbidden = hasLostLogin || (rules && wills.isWithdrawn(will, rules));
    if (armed === undefined && !isForbidden) {
      // Only a new connection has a Will again, and says `online`.
      const reason = "the status topic is allowed again";
      session.outbox.hangUp({ code: Reason.AdministrativeAction, reason });
    }
    if (armed === undefined || !isForbidden) return;
    const isStatus = session.lifetime.login?.statusFrom !== undefined &&
      new TextDecoder().decode(will.payload) === "offline";
    if (link !== undefined && isStatus) this.#statusWills.set(link, will);
    counts.wills++;
    writes.push(this.sessions.disconnects.withdrawWill(session, will));
  }

  async #finish({ counts, writes }: WithdrawalCounts): Promise<void> {
    if (Object.values(counts).every((count) => count === 0)) return;
    const { log } = this.context;
    for (const outcome of await Promise.allSettled(writes)) {
      if (outcome.status === "fulfilled") continue;
      log.error("cannot store that a session lost a permission; check the disk", {
        error: errorText(outcome.reason),
      });
    }
    log.warn(
      "removed the connections, sessions, shared subscriptions and Wills that needed rights that were taken away",
      counts,
    );
  }
}

/**
 * Returns true if the session has unacknowledged messages from a shared subscription that has other
 * members. Those members cannot get the messages until this session ends.
 */
function holdsUpGroup(session: Session): boolean {
  return session.openRows?.log.ofGroups().some(({ group }) => group.size > 1) ?? false;
}
