import { retryLater } from "../../platform/async/retry.ts";
import type { Timer } from "../../platform/time/timers.ts";
import { failureOfWrite, type SessionStore, type StorageFailure } from "../../storage/contract.ts";
import type { Context } from "../context.ts";
import type { Session } from "../session/session.ts";
import { sessionRecord } from "../session/session_record.ts";
import { isShared } from "../subscribing/filter_admission.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { PendingCleanup } from "./pending_cleanup.ts";
import { type SessionRegistry, shrinkOffline } from "./registry.ts";

/** The most sessions that are tried side by side, so that they share commits. */
const LARGEST_BATCH = 256;

type StoreAttempt = (session: Session) => Promise<StorageFailure | undefined>;

/**
 * Stores the durable sessions that were accepted while storage was at `max_bytes`, as soon as there
 * is room. Until then such a session lives in memory, whether its client is connected or not. Its
 * messages wait in the channels and in the broadcast log, like those of any durable session.
 *
 * It also stores the Will of a clean session that storage did not take at the CONNECT.
 */
export class UnstoredSessions {
  readonly #waiting = new Set<Session>();
  readonly #wills = new Set<Session>();
  #timer: Timer | undefined;
  #stopping = false;

  constructor(
    private readonly context: Context,
    private readonly sessions: SessionStore,
    private readonly registry: SessionRegistry,
    private readonly deps: LifecycleDependencies,
    private readonly cleanup: PendingCleanup,
  ) {}

  /** A session that has ended counts until the next attempt. */
  get size(): number {
    return this.#waiting.size;
  }

  add(session: Session): void {
    if (this.#waiting.size === 0) {
      this.context.log.warn("durable sessions wait for room in storage; a crash would lose them", {
        client: session.clientId,
      });
    }
    this.#waiting.add(session);
    this.#schedule();
  }

  addWill(session: Session): void {
    this.#wills.add(session);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#stopping) return;
    if (this.#waiting.size === 0 && this.#wills.size === 0) return;
    this.#timer = retryLater(this.context.timers, () => {
      void this.#storeWhileRoom().finally(() => {
        this.#timer = undefined;
        this.#schedule();
      });
    });
  }

  async #storeWhileRoom(): Promise<void> {
    const sessions = this.#stillWaiting();
    sessions.sort((a, b) => a.subscriptions.size - b.subscriptions.size);
    await this.#untilRefused(sessions, (session) => this.store(session));
    for (const session of this.#wills) if (!hasUnstoredWill(session)) this.#wills.delete(session);
    await this.#untilRefused([...this.#wills], (session) => this.#storeWill(session));
  }

  #stillWaiting(): Session[] {
    for (const session of this.#waiting) if (!session.awaitsRoom) this.#waiting.delete(session);
    return [...this.#waiting];
  }

  /**
   * The first session goes alone, so that storage which is still full is asked for one write,
   * however many wait. Any other failure may concern one session, and stops only if a batch shares it.
   */
  async #untilRefused(sessions: Session[], attempt: StoreAttempt): Promise<void> {
    for (let most = 1; sessions.length > 0; most = Math.min(2 * most, LARGEST_BATCH)) {
      const failures = await this.#failuresOf(sessions.splice(0, most), attempt);
      if (failures.some(({ kind }) => kind === "full")) return;
      if (most > 1 && failures.length === most) return;
    }
  }

  async #failuresOf(
    sessions: readonly Session[],
    attempt: StoreAttempt,
  ): Promise<StorageFailure[]> {
    const outcomes = await Promise.all(
      sessions.map((session) => this.registry.inTurn(session.clientId, () => attempt(session))),
    );
    return outcomes.filter((failure) => failure !== undefined);
  }

  async #storeWill(session: Session): Promise<StorageFailure | undefined> {
    if (!hasUnstoredWill(session) || this.cleanup.has(session.clientId)) return undefined;
    const record = { ...sessionRecord(session), subscriptions: [] };
    const cursor = this.deps.broadcastLog.end;
    const failure = await failureOfWrite(
      this.sessions.begin(record, cursor, "connected", []),
    );
    if (failure !== undefined) return failure;
    session.lifetime.willStored = true;
    this.#wills.delete(session);
    if (this.#wills.size === 0) this.context.log.info("all Wills are stored again");
    return undefined;
  }

  /**
   * Makes one attempt, and returns its failure. The caller must hold the client id's lock, which
   * also keeps the subscriptions from changing meanwhile.
   */
  async store(session: Session): Promise<StorageFailure | undefined> {
    if (!session.awaitsRoom) return undefined;
    const failure = await failureOfWrite(this.#write(session));
    if (failure !== undefined) return failure;
    this.#waiting.delete(session);
    if (this.#waiting.size === 0) this.context.log.info("all durable sessions are stored again");
    shrinkOffline(session);
    return undefined;
  }

  async #write(session: Session): Promise<void> {
    const { appendChannels, shares } = this.deps;
    const consumers = () => appendChannels.flatMap((channel) => channel.consumer(session) ?? []);
    // After a crash, a session without its positions could begin beyond records that it is owed.
    for (const consumer of consumers()) await consumer.storeFirstPosition("departed");
    const groups = [...session.subscriptions.keys()].filter(isShared);
    const unlock = await shares.lock(groups);
    try {
      const found = shares.missing(groups);
      const { cursor } = session.rows!.log;
      const room = this.#stopping ? "reserve" : undefined;
      await this.sessions.begin(sessionRecord(session), cursor, "departed", found, room);
      this.sessions.flushes?.wrote(session);
      session.lifetime.stored = true;
      session.lifetime.unstored = false;
      shares.founded(found);
    } finally {
      unlock();
    }
    for (const consumer of consumers()) consumer.sessionStored();
    const rows = session.rows!;
    rows.sessionStored();
    await this.context.drain.write(rows, "departed");
  }

  /**
   * Makes a last attempt, which may use the reserve of the provider. A restart is how an operator
   * raises `max_bytes`, and that must not cost the sessions which wait for it.
   */
  async stop(): Promise<void> {
    this.#stopping = true;
    this.#timer?.cancel();
    const failures = await this.#failuresOf(this.#stillWaiting(), (each) => this.store(each));
    if (failures.length === 0) return;
    for (const _ of failures) this.context.counters.sessionsDropped.add("storage_full");
    this.context.log.error("durable sessions are lost, because storage had no room for them", {
      sessions: failures.length,
      error: failures[0].message,
    });
  }
}

function hasUnstoredWill({ link, will, lifetime }: Session): boolean {
  return link !== undefined && will.armed !== undefined && !lifetime.willStored;
}
