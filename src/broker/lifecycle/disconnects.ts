import { errorText } from "../../platform/log.ts";
import { retryLater } from "../../platform/retry.ts";
import type { SessionStore } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import type { WillCause } from "../counters.ts";
import type { SessionTeardown } from "./teardown.ts";
import type { ClientLink } from "../session/link.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import { Reason } from "../refusals/reason.ts";
import type { SessionRegistry } from "./registry.ts";
import type { Session } from "../session/session.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import { liveQueues } from "../broadcast/live_queue.ts";
import { sessionRecord } from "../broadcast/session_record.ts";

/** How a connection ended. */
export type DisconnectCause =
  /** The link was lost, or the broker closed it. */
  | { readonly kind: "lost" }
  /** DISCONNECT: `expiry` when it changed it, `will` unless its code was 0x00 (MQTT-3.1.2-10). */
  | { readonly kind: "clean"; readonly expiry: number | undefined; readonly will: boolean };

/** What happens to a session when its connection ends, and while it is away. */
export class Disconnects {
  /** Sessions whose departure the store has refused so far. */
  readonly #unwritten = new Set<Session>();
  #stopping = false;

  constructor(
    private readonly context: Context,
    private readonly store: SessionStore,
    private readonly registry: SessionRegistry,
    private readonly deps: LifecycleDependencies,
    private readonly teardown: SessionTeardown,
    private readonly grantedExpiry: (requested: number) => number,
  ) {}

  /**
   * A DISCONNECT was read. It withdraws the Will at once, since the client may be back before the publishes
   * in front of it are stored.
   */
  announced(session: Session, link: ClientLink, how: DisconnectCause): void {
    if (session.link === link && how.kind === "clean" && !how.will) {
      this.deps.wills.discard(session);
    }
  }

  /**
   * The connection `link` ended. Resolves when what that changes is stored; a connection that
   * no longer owns the session changes nothing.
   */
  async disconnected(session: Session, link: ClientLink, how: DisconnectCause): Promise<void> {
    if (session.link !== link) return;
    this.announced(session, link, how);
    this.detach(session);
    const { wills } = this.deps;
    if (how.kind === "clean" && how.expiry !== undefined && session.durable) {
      session.lifetime.expiry = this.grantedExpiry(how.expiry);
    }
    if (!session.durable) {
      this.#sayShortenedDelay(session);
      // Not with the end, which a CONNECT that is being served may take the cause from.
      if (session.will.armed?.delay === 0) void wills.publish(session, "immediate");
      // In turn: a successor's record may be on its way to the store under the same client id. A CONNECT that
      // found the session before its DISCONNECT let it end has resumed it by then.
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
    // The Will is published before the record forgets it, so that a crash cannot lose it.
    else await wills.publish(session, "immediate");
    await this.#storeAfterWill(session);
  }

  /** Stores the departure now, and once more when a Will that has to be retried is published. */
  #storeAfterWill(session: Session): Promise<void> {
    void this.deps.wills.retries.done(session.clientId)?.then(() => this.#storeDisconnect(session));
    return this.#storeDisconnect(session);
  }

  #sayShortenedDelay({ clientId: client, will: { armed: will } }: Session): void {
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

  /** The session has no connection any more; what its queues had handed it goes back. */
  detach(session: Session): void {
    session.detach();
    liveQueues.of(session)!.clear();
    for (const queue of this.deps.queueChannels) queue.connectionEnded(session);
  }

  /** The Will is published after `delayMs`, unless the session is resumed before. */
  waitWill(session: Session, delayMs: number): void {
    this.deps.wills.wait(session, delayMs, () => void this.fireWill(session, "delayed"));
  }

  /** Publishes a Will that was waiting; then its removal from the record is stored. */
  async fireWill(session: Session, cause: WillCause): Promise<void> {
    if (session.link !== undefined || session.ended) return;
    await this.deps.wills.publish(session, cause);
    await this.#storeAfterWill(session);
  }

  /** Takes a discarded Will out of the record, so that no restart publishes it. */
  willWithdrawn(session: Session): Promise<void> {
    return this.registry.inTurn(session.clientId, async () => {
      const { lifetime } = session;
      if (lifetime.ended) return;
      if (lifetime.stored) await this.store.save(sessionRecord(session), "departed");
      else if (lifetime.willStored) await this.store.end(session.clientId, "departed");
      lifetime.willStored = false;
    });
  }

  /** The session ends after `delayMs`, unless it is resumed before. */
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
      if (this.hasExpired(session)) await this.teardown.end(session);
    });
  }

  /** Its expiry passed; told by the monotonic clock, which no time server moves. */
  hasExpired(session: Session): boolean {
    return session.link === undefined && !session.ended &&
      session.lifetime.expiresAt !== undefined &&
      this.context.clock.monotonic() >= session.lifetime.expiresAt;
  }

  // --------------------------------------------------------------------------------------- storing

  /** Stores that the client went, and tries again every second where that is refused. */
  async #storeDisconnect(session: Session): Promise<void> {
    const release = await this.registry.acquire(session.clientId);
    try {
      if (session.link === undefined && !session.ended) await this.#write(session);
      this.#unwritten.delete(session);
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
      if (session.link === undefined && !session.ended) void this.#storeDisconnect(session);
      else this.#unwritten.delete(session);
    });
  }

  /** What is on its wire, its positions, its record. */
  async #write(session: Session): Promise<void> {
    const writes: Promise<void>[] = [];
    const reader = logReaders.of(session);
    if (reader !== undefined) writes.push(reader.window.flush("departed"));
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

  /**
   * Every connection is told, every session that is kept is stored, a disconnect that is still owed
   * included. Sessions that end with their connection are ended at the next start.
   */
  async stop(): Promise<void> {
    this.#stopping = true;
    this.deps.wills.retries.stop();
    const writes = [...this.#unwritten].filter(({ ended }) => !ended);
    this.#unwritten.clear();
    for (const session of [...this.registry.values()]) {
      const { link } = session;
      if (link === undefined) continue;
      this.detach(session);
      link.end({ code: Reason.ServerShuttingDown, reason: "the broker is stopping" });
      if (!session.durable) continue;
      session.lifetime.awaySince = this.context.clock.wall();
      writes.push(session);
    }
    await Promise.all(writes.map((session) => this.#storeDisconnect(session)));
    await this.teardown.pendingCleanup.stop();
  }
}
