import { errorText } from "../../platform/log/log.ts";
import { retryLater } from "../../platform/async/retry.ts";
import { failureOfWrite, type SessionStore, type StoredWill } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import type { WillCause } from "../diagnostics/counters.ts";
import type { SessionTeardown } from "./teardown.ts";
import type { ClientLink } from "../session/link.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { ExpiryLosses } from "./expiry_losses.ts";
import { Reason } from "../refusals/reason.ts";
import { type SessionRegistry, shrinkOffline } from "./registry.ts";
import type { Session } from "../session/session.ts";
import { liveQueues } from "../broadcast/live_queue.ts";
import { sessionRecord } from "../session/session_record.ts";
import type { WorkerExit } from "../channels/queue/suspicion.ts";

export type DisconnectCause =
  /** `isCut` is true if the broker gave the connection up, as after a missed Keep Alive. */
  | { readonly kind: "lost"; readonly isCut?: boolean }
  /**
   * `expiry` is set if the packet changed the Session Expiry Interval. `will` is true if the Will
   * must be published, because the reason code was not 0x00 (MQTT-3.1.2-10).
   */
  | { readonly kind: "clean"; readonly expiry: number | undefined; readonly will: boolean };

/** The broker's limit on the Session Expiry Interval. Intervals are in seconds. */
interface ExpiryLimit {
  grantedExpiry(requested: number): number;
  caps(requested: number): boolean | undefined;
}

/**
 * Handles the end of a session's connection, and the expiry and Will timers of offline sessions.
 */
export class Disconnects {
  readonly #unwritten = new Set<Session>();
  /** The connections whose DISCONNECT has discarded a Will. */
  readonly #discardedWill = new WeakSet<ClientLink>();
  #stopping = false;

  constructor(
    private readonly context: Context,
    private readonly store: SessionStore,
    private readonly registry: SessionRegistry,
    private readonly deps: LifecycleDependencies,
    private readonly teardown: SessionTeardown,
    private readonly limit: ExpiryLimit,
    private readonly losses: ExpiryLosses,
  ) {}

  /**
   * Discards the session's Will as soon as a normal DISCONNECT is read. The rest of the disconnect
   * handling waits until the client's earlier publishes are stored. If the Will were kept during
   * that wait, a reconnect would count as a session takeover and publish it.
   */
  announced(session: Session, link: ClientLink, how: DisconnectCause): void {
    if (session.link === link && how.kind === "clean" && !how.will) {
      if (session.will.armed !== undefined) this.#discardedWill.add(link);
      this.deps.wills.discard(session);
    }
  }

  /**
   * Handles the end of the connection `link`, and resolves when the changes to the session are
   * stored. Does nothing if `link` is no longer the session's connection.
   *
   * The close of the socket is the only answer to a DISCONNECT. So with `acknowledge: synced`, this
   * also waits for the flush if the packet has removed a stored Will or changed a stored expiry.
   */
  async disconnected(session: Session, link: ClientLink, how: DisconnectCause): Promise<void> {
    if (session.link !== link) return;
    this.announced(session, link, how);
    const { expiry, stored, willStored } = session.lifetime;
    await this.#leave(session, how);
    const changed = this.#discardedWill.has(link) || session.lifetime.expiry !== expiry;
    if (!changed || !(stored || willStored)) return;
    const { flushes } = this.store;
    flushes?.wrote(session);
    const flushed = flushes?.of(session);
    // The provider logs and counts a failure, and a DISCONNECT cannot be refused.
    if (flushed !== undefined) await failureOfWrite(flushed);
  }

  async #leave(session: Session, how: DisconnectCause): Promise<void> {
    this.detach(session, how.kind === "clean" ? "left" : how.isCut ? "cut" : "closed");
    const { wills } = this.deps;
    if (how.kind === "clean" && how.expiry !== undefined && session.durable) {
      session.lifetime.expiry = this.limit.grantedExpiry(how.expiry);
      session.lifetime.isCapped = this.limit.caps(how.expiry);
    }
    if (!session.durable) {
      this.#logShortenedDelay(session);
      // Publish the Will now and not at teardown, which a CONNECT in progress could do with another
      // cause.
      if (session.will.armed?.delay === 0) void wills.publish(session, "immediate");
      // Take the client id's lock, because a new session with the same id may be storing its
      // record. A CONNECT that found this session before the DISCONNECT set its expiry to 0 has
      // resumed it by then.
      await this.registry.inTurn(session.clientId, async () => {
        if (session.ended || session.link !== undefined) return;
        await this.teardown.end(session, "immediate");
      });
      return;
    }
    session.lifetime.awaySince = this.context.clock.wall();
    this.armExpiry(session, session.lifetime.expiry * 1_000);
    const delay = session.will.armed?.delay ?? 0;
    if (delay > 0) this.waitWill(session, Math.min(delay, session.lifetime.expiry) * 1_000);
    // Publish the Will before removing it from the stored record, so that a crash cannot lose it.
    else await wills.publish(session, "immediate");
    await this.#storeAfterWill(session);
  }

  /**
   * If publishing its Will failed and is being retried, stores the session again after the Will is
   * published.
   */
  #storeAfterWill(session: Session): Promise<void> {
    void this.deps.wills.retries.done(session.clientId)?.then(() => this.storeDisconnect(session));
    return this.storeDisconnect(session);
  }

  #logShortenedDelay({ clientId: client, will: { armed: will } }: Session): void {
    if (will === undefined || will.delay === 0) return;
    this.context.log.info(
      "a Will Delay was cut short because the session ends with its connection",
      {
        client,
        delay: will.delay,
        remedy: "a Session Expiry Interval at least as long as the Will Delay Interval",
      },
    );
  }

  /** @param exit `left` unless the connection ended without a DISCONNECT while the broker was running */
  detach(session: Session, exit: WorkerExit = "left"): void {
    for (const queue of this.deps.queueChannels) queue.blameJobsOf(session, exit);
    if (session.will.armed !== undefined) this.deps.wills.replaced.ended(session.will.armed);
    session.detach(exit !== "left");
    liveQueues.of(session)?.clear();
    for (const queue of this.deps.queueChannels) queue.connectionEnded(session);
  }

  waitWill(session: Session, delayMs: number): void {
    this.deps.wills.wait(session, delayMs, () => void this.fireWill(session, "delayed"));
  }

  async fireWill(session: Session, cause: WillCause): Promise<void> {
    if (session.link !== undefined || session.ended) return;
    await this.deps.wills.publish(session, cause);
    await this.#storeAfterWill(session);
  }

  /**
   * Discards a Will and removes it from the session's stored record, so that a restart does not
   * publish it. A bridge's `offline` is written first, so that a crash cannot lose it.
   */
  withdrawWill(session: Session, will: StoredWill): Promise<void> {
    const { wills } = this.deps;
    const corrected = wills.withdraw(session, will);
    return this.registry.inTurn(session.clientId, async () => {
      if (corrected !== undefined) {
        await corrected;
        void wills.retries.done(session.clientId)?.then(() => this.storeDisconnect(session));
        if (session.will.unpublished !== undefined && !session.lifetime.stored) return;
      }
      const { lifetime } = session;
      if (lifetime.ended) return;
      if (lifetime.stored) await this.store.save(sessionRecord(session), "departed");
      else if (lifetime.willStored) await this.store.end(session.clientId, "departed");
      lifetime.willStored = false;
    });
  }

  /** Cancels the Will of an offline session. A session that was kept only for its Will ends. */
  async cancelWill(session: Session): Promise<void> {
    this.deps.wills.resumed(session, false);
    if (session.durable) await this.storeDisconnect(session);
    else await this.registry.inTurn(session.clientId, () => this.teardown.end(session));
  }

  armExpiry(session: Session, delayMs: number): void {
    session.lifetime.expiryTimer?.cancel();
    session.lifetime.expiresAt = this.context.clock.monotonic() + delayMs;
    session.lifetime.expiryTimer = this.context.timers.after(
      delayMs,
      () => void this.#expire(session),
    );
  }

  async #expire(session: Session): Promise<void> {
    await this.registry.inTurn(session.clientId, async () => {
      if (this.hasExpired(session)) await this.endExpired(session);
    });
  }

  /** Ends an expired session. If its client did not choose that expiry, what waits for it is reported. */
  async endExpired(session: Session, when?: "start"): Promise<void> {
    const isReported = session.durable && session.lifetime.isCapped;
    if (isReported) await this.losses.prepare(session);
    const reported = isReported && !session.ended && this.losses.report(session);
    await this.teardown.end(session, when);
    // The sweeps of a start would delete the records before they are counted. No client waits for that.
    if (when === "start") await reported;
  }

  /** Uses the monotonic clock, so changes of the system time have no effect. */
  hasExpired(session: Session): boolean {
    return session.link === undefined && !session.ended &&
      session.lifetime.expiresAt !== undefined &&
      this.context.clock.monotonic() >= session.lifetime.expiresAt;
  }

  // --------------------------------------------------------------------------------------- storing

  async storeDisconnect(session: Session): Promise<void> {
    const release = await this.registry.acquire(session.clientId);
    try {
      if (session.link === undefined && !session.ended) await this.#write(session);
      this.#unwritten.delete(session);
      shrinkOffline(session);
    } catch (error) {
      this.#refused(session, error);
    } finally {
      release();
    }
  }

  #refused(session: Session, error: unknown): void {
    if (!this.#unwritten.has(session)) {
      this.context.log.error("cannot store a disconnect; it is tried again every second", {
        client: session.clientId,
        error: errorText(error),
      });
    }
    this.#unwritten.add(session);
    if (this.#stopping) return;
    retryLater(this.context.timers, () => {
      if (session.link === undefined && !session.ended) void this.storeDisconnect(session);
      else this.#unwritten.delete(session);
    });
  }

  async #write(session: Session): Promise<void> {
    // `UnstoredSessions` stores it whole, as it is by then.
    if (session.awaitsRoom) return;
    const writes: Promise<void>[] = [];
    if (session.rows !== undefined) writes.push(session.rows.flush("departed"));
    for (const channel of this.deps.appendChannels) {
      const consumer = channel.consumer(session);
      if (consumer?.dirty) writes.push(consumer.flush("departed"));
    }
    writes.push(this.store.save(sessionRecord(session), "departed"));
    const outcomes = await Promise.allSettled(writes);
    const refused = outcomes.find((outcome) => outcome.status === "rejected");
    if (refused !== undefined) throw refused.reason;
  }

  // ------------------------------------------------------------------------------------------ stop

  get stopping(): boolean {
    return this.#stopping;
  }

  /**
   * Disconnects every client at shutdown, and writes the clients' persistent sessions to storage.
   * Non-persistent sessions are cleaned up at the next start of the broker. A CONNECT that is being
   * served is finished first, however long storage takes, and its client is then disconnected too.
   */
  async stop(): Promise<void> {
    const { registry } = this;
    this.#stopping = true;
    this.deps.wills.retries.stop();
    const late = registry.locked().map(async (clientId) => {
      const release = await registry.acquire(clientId);
      release();
      const session = registry.get(clientId);
      if (session !== undefined) await this.#dismiss(session);
    });
    const unwritten = [...this.#unwritten].filter(({ ended }) => !ended);
    this.#unwritten.clear();
    await Promise.all([
      ...unwritten.map((session) => this.storeDisconnect(session)),
      ...[...registry.values()].filter(({ link }) => link).map((each) => this.#dismiss(each)),
      ...late,
    ]);
    await this.teardown.pendingCleanup.stop();
  }

  /** Ends the connection of `session`, if it has one, without publishing its Will. */
  async #dismiss(session: Session): Promise<void> {
    const { link } = session;
    if (link === undefined) return;
    this.detach(session);
    link.end({ code: Reason.ServerShuttingDown, reason: "the broker is stopping" });
    if (session.durable) {
      session.lifetime.awaySince = this.context.clock.wall();
      await this.storeDisconnect(session);
    }
    // The session that this one replaced may still be being deleted.
    await session.lifetime.ready;
  }
}
